package portpb

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"waypoint/api/deploymentpb"
)

// ParseRange parses a port or a range of ports with an optional protocol: "2222", "27015-27030/udp". The default
// protocol is TCP.
func ParseRange(text string) (*Range, error) {
	numbers, protocol, hasProtocol := strings.Cut(text, "/")
	if !hasProtocol {
		protocol = deploymentpb.TCP
	}
	firstText, lastText, isRange := strings.Cut(numbers, "-")
	if !isRange {
		lastText = firstText
	}
	first, firstErr := strconv.ParseUint(firstText, 10, 16)
	last, lastErr := strconv.ParseUint(lastText, 10, 16)
	r := &Range{Protocol: protocol, First: uint32(first), Last: uint32(last)}
	if firstErr != nil || lastErr != nil || !r.Valid() {
		return nil, fmt.Errorf("%.40q is neither a port like 2222 nor a range like 27015-27030/udp", text)
	}
	return r, nil
}

// Valid reports whether the range has a known protocol, and at least one port.
func (r *Range) Valid() bool {
	knownProtocol := r.GetProtocol() == deploymentpb.TCP || r.GetProtocol() == deploymentpb.UDP
	validEnds := deploymentpb.ValidPort(r.GetFirst()) && deploymentpb.ValidPort(r.GetLast())
	return knownProtocol && validEnds && r.GetFirst() <= r.GetLast()
}

// Label returns the range as ParseRange takes it.
func (r *Range) Label() string {
	if r.GetFirst() == r.GetLast() {
		return fmt.Sprintf("%d/%s", r.GetFirst(), r.GetProtocol())
	}
	return fmt.Sprintf("%d-%d/%s", r.GetFirst(), r.GetLast(), r.GetProtocol())
}

// Contains reports whether one of the ranges has a port.
func Contains(ranges []*Range, protocol string, number uint32) bool {
	return slices.ContainsFunc(ranges, func(r *Range) bool {
		return r.GetProtocol() == protocol && r.GetFirst() <= number && number <= r.GetLast()
	})
}

// Union returns the ports of both lists as sorted ranges that neither overlap nor touch. It changes neither list.
func Union(a, b []*Range) []*Range {
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(x, y *Range) int {
		return cmp.Or(strings.Compare(x.GetProtocol(), y.GetProtocol()), cmp.Compare(x.GetFirst(), y.GetFirst()))
	})
	var merged []*Range
	var current *Range
	for _, r := range all {
		if current != nil && current.Protocol == r.GetProtocol() && r.GetFirst() <= current.Last+1 {
			current.Last = max(current.Last, r.GetLast())
			continue
		}
		current = &Range{Protocol: r.GetProtocol(), First: r.GetFirst(), Last: r.GetLast()}
		merged = append(merged, current)
	}
	return merged
}

// Without returns the ports of ranges that are not in removed, in the same order. It changes neither list.
func Without(ranges, removed []*Range) []*Range {
	for _, gap := range removed {
		var left []*Range
		for _, r := range ranges {
			overlaps := r.Protocol == gap.GetProtocol() && r.First <= gap.GetLast() && gap.GetFirst() <= r.Last
			if !overlaps {
				left = append(left, r)
				continue
			}
			if r.First < gap.GetFirst() {
				left = append(left, &Range{Protocol: r.Protocol, First: r.First, Last: gap.GetFirst() - 1})
			}
			if gap.GetLast() < r.Last {
				left = append(left, &Range{Protocol: r.Protocol, First: gap.GetLast() + 1, Last: r.Last})
			}
		}
		ranges = left
	}
	return ranges
}

// Matches reports whether a spec publishes the claim's port.
func (c *Claim) Matches(spec *deploymentpb.PortSpec) bool {
	return spec.GetProtocol() == c.GetProtocol() && spec.GetPublished() == c.GetNumber()
}

// Listener returns what a server has reported about the port, or nil.
func (c *Claim) Listener(nodeID string) *Listener {
	for _, l := range c.GetListeners() {
		if l.GetNodeId() == nodeID {
			return l
		}
	}
	return nil
}
