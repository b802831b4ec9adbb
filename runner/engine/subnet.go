package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"waypoint/internal/ids"
)

// An engine's default address pools last for 30 networks, and most of these networks have 65,536 addresses. So once an
// engine has some networks, each further project gets only a part of such a block.
const (
	labelBlock  = "waypoint.block" // on a network: the block that its subnet is a part of
	fewNetworks = 8                // an engine with fewer networks chooses subnets itself
	subnetBits  = 22               // the length of a subnet's prefix; a bridge has at most 1,023 containers anyway
	subnetTries = 16               // how many subnets are tried, because other jobs may choose the same subnet
)

// subnets chooses the addresses of an engine's networks.
type subnets struct {
	*client.Client
	local bool // the engine is on this machine
}

// createBridge creates a network for the containers of a project, and returns its ID.
func (s subnets) createBridge(ctx context.Context, name string, options client.NetworkCreateOptions) (string, error) {
	// The engine does not list a network while it creates it, so a subnet that it has refused may still look free.
	var tried []netip.Prefix
	var refusal error
	for range subnetTries {
		block, subnet, err := s.freeSubnet(ctx, options, tried)
		if err != nil {
			return "", err
		}
		sized := options
		if subnet.IsValid() {
			sized.IPAM = &network.IPAM{Config: []network.IPAMConfig{{Subnet: subnet}}}
			sized.Labels = maps.Clone(options.Labels)
			sized.Labels[labelBlock] = block.String()
		}
		created, err := s.NetworkCreate(ctx, name, sized)
		isTaken := err != nil && strings.Contains(err.Error(), "overlap")
		if !isTaken && !poolsExhausted(err) {
			return created.ID, err
		}
		tried = append(tried, subnet)
		refusal = err
	}
	return "", fmt.Errorf(`%w; remove unused networks with "docker network prune", `+
		`or add default-address-pools to the engine's daemon.json`, refusal)
}

// poolsExhausted reports whether an error means that the engine's address pools are used up. The text of that error
// has changed with release 27.
func poolsExhausted(err error) bool {
	if err == nil {
		return false
	}
	text := err.Error()
	return strings.Contains(text, "non-overlapping IPv4 address pool") || strings.Contains(text, "fully subnetted")
}

// freeSubnet returns a subnet for a new network, and the block that the subnet is a part of. Both are zero if the
// engine is to choose. Tried has the subnets that the engine has refused for this network.
func (s subnets) freeSubnet(
	ctx context.Context, options client.NetworkCreateOptions, tried []netip.Prefix,
) (block, subnet netip.Prefix, err error) {
	found, err := s.NetworkList(ctx, client.NetworkListOptions{})
	if err != nil {
		return block, subnet, err
	}
	if len(found.Items) < fewNetworks && len(tried) == 0 {
		return block, subnet, nil
	}
	var blocks []netip.Prefix // the blocks that earlier projects have begun to divide
	used := slices.Clone(tried)
	for _, n := range found.Items {
		divided, err := netip.ParsePrefix(n.Labels[labelBlock])
		if err == nil && !slices.Contains(blocks, divided) {
			blocks = append(blocks, divided)
		}
		for _, config := range n.IPAM.Config {
			used = append(used, config.Subnet)
		}
	}
	block, subnet = firstFree(blocks, used)
	if subnet.IsValid() {
		return block, subnet, nil
	}
	next, err := s.nextBlock(ctx, options)
	if poolsExhausted(err) {
		block, subnet = firstFree(s.spareBlocks(), used)
		return block, subnet, nil
	}
	block, subnet = firstFree([]netip.Prefix{next}, used)
	return block, subnet, err
}

// nextBlock returns the subnet that the engine would give to a new network. Only the engine knows its pools and its
// machine's routes, so nextBlock creates a network and removes it again.
func (s subnets) nextBlock(ctx context.Context, options client.NetworkCreateOptions) (block netip.Prefix, err error) {
	// If the job is interrupted, RemoveNetworks finds this network by its labels.
	probe, err := s.NetworkCreate(ctx, "waypoint-probe-"+ids.New(), options)
	if err != nil {
		return block, err
	}
	found, inspectErr := s.NetworkInspect(ctx, probe.ID, client.NetworkInspectOptions{})
	for _, config := range found.Network.IPAM.Config {
		if config.Subnet.Addr().Is4() {
			block = config.Subnet
		}
	}
	_, removeErr := s.NetworkRemove(ctx, probe.ID, client.NetworkRemoveOptions{})
	if errdefs.IsNotFound(removeErr) {
		return block, nil
	}
	return block, errors.Join(inspectErr, removeErr)
}

// spareBlocks returns private blocks outside of the default pools, except for those in which the machine has an
// address. It returns nothing for an engine on another machine, whose addresses are unknown.
func (s subnets) spareBlocks() []netip.Prefix {
	addrs, err := net.InterfaceAddrs()
	if err != nil || !s.local {
		return nil
	}
	spare := []netip.Prefix{netip.MustParsePrefix("172.16.0.0/16"), netip.MustParsePrefix("10.255.0.0/16")}
	return slices.DeleteFunc(spare, func(block netip.Prefix) bool {
		return slices.ContainsFunc(addrs, func(addr net.Addr) bool {
			own, err := netip.ParsePrefix(addr.String())
			return err == nil && own.Overlaps(block)
		})
	})
}

// firstFree returns the first subnet of the blocks that overlaps no used subnet. It skips blocks that are no bigger
// than one subnet.
func firstFree(blocks, used []netip.Prefix) (block, subnet netip.Prefix) {
	for _, block := range blocks {
		if !block.Addr().Is4() || block.Bits() >= subnetBits {
			continue
		}
		first := binary.BigEndian.Uint32(block.Masked().Addr().AsSlice())
		for i := range uint32(1) << (subnetBits - block.Bits()) {
			var addr [4]byte
			binary.BigEndian.PutUint32(addr[:], first|i<<(32-subnetBits))
			subnet := netip.PrefixFrom(netip.AddrFrom4(addr), subnetBits)
			if !slices.ContainsFunc(used, subnet.Overlaps) {
				return block, subnet
			}
		}
	}
	return netip.Prefix{}, netip.Prefix{}
}
