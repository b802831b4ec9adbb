package upgrade

import (
	"fmt"
	"strings"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/versionpb"
	"waypoint/protocol"
)

// ProbationTime is how long a release stays on probation after the last server has got it.
const ProbationTime = 24 * time.Hour

// Probation is the time from the first server's upgrade until the upgrade is finalized. Servers can go back meanwhile.
type Probation struct {
	Release  string `json:"release"`
	Previous string `json:"previous"` // the release to which servers can go back
	// Waiting names the servers that do not run the release yet. EndsAt is zero unless it is empty.
	Waiting []string  `json:"waiting"`
	EndsAt  time.Time `json:"ends_at,omitzero"`
	Held    bool      `json:"held"`
	// Finalizing means that a server has begun to finalize the upgrade, so that there is no way back.
	Finalizing bool `json:"finalizing"`

	// Newest is the record whose hold counts. It is nil until a server has written one.
	Newest *clusterpb.Probation `json:"-"`
}

// ProbationOf puts the records of all servers together. It returns nil if no release is on probation.
func ProbationOf(nodes []*clusterpb.Node, active uint32) *Probation {
	var newest *versionpb.Build
	for _, node := range nodes {
		if protocol.CompareReleases(node.GetBuild().GetRelease(), newest.GetRelease()) > 0 {
			newest = node.GetBuild()
		}
	}
	if !protocol.OnProbation(newest, active) {
		return nil
	}

	p := &Probation{Release: newest.GetRelease(), Previous: newest.GetPrevious(), Waiting: []string{}}
	for _, node := range nodes {
		if protocol.CompareReleases(node.GetBuild().GetRelease(), p.Release) != 0 {
			p.Waiting = append(p.Waiting, node.GetName())
			continue
		}
		p.add(node)
	}
	if len(p.Waiting) > 0 {
		p.EndsAt = time.Time{}
	}
	return p
}

// ProbationOfMembers is ProbationOf for an answer of the API.
func ProbationOfMembers(members []*clusterpb.Member, active uint32) *Probation {
	var nodes []*clusterpb.Node
	for _, m := range members {
		nodes = append(nodes, m.GetNode())
	}
	return ProbationOf(nodes, active)
}

// add counts a server that runs the release.
func (p *Probation) add(node *clusterpb.Node) {
	record := node.GetProbation()
	since := record.GetSince()
	// A server writes its record a moment after its start.
	if since == nil || record.GetRelease() != node.GetBuild().GetRelease() {
		since = node.GetBootedAt()
	}
	if end := since.AsTime().Add(ProbationTime); end.After(p.EndsAt) {
		p.EndsAt = end
	}

	p.Finalizing = p.Finalizing || record.GetFinalizing()
	if p.Newest == nil || record.GetHeldSetAt().AsTime().After(p.Newest.GetHeldSetAt().AsTime()) {
		p.Newest, p.Held = record, record.GetHeld()
	}
}

// AllowsBack reports whether servers can go back to a build. It is false for a nil probation.
func (p *Probation) AllowsBack(target *versionpb.Build) bool {
	return p != nil && !p.Finalizing && protocol.CompareReleases(target.GetRelease(), p.Previous) == 0
}

// IsDue reports whether only a new problem can still keep the cluster from finalizing the upgrade.
func (p *Probation) IsDue(now time.Time) bool {
	return len(p.Waiting) == 0 && !p.Held && !now.Before(p.EndsAt)
}

// End says when the probation ends, in words that begin in lower case.
func (p *Probation) End() string {
	switch {
	case p.Finalizing && len(p.Waiting) > 0:
		return "the upgrade is finalized as soon as it has reached " + strings.Join(p.Waiting, ", ")
	case p.Finalizing:
		return "the upgrade is being finalized, which needs all servers to be up"
	case len(p.Waiting) > 0:
		return "it ends a day after the upgrade has reached " + strings.Join(p.Waiting, ", ")
	case p.Held:
		return "an admin holds it, so it lasts until the upgrade is finalized by hand"
	}
	return fmt.Sprintf("it ends at %s, if nothing has got worse", p.EndsAt.UTC().Format("2006-01-02 15:04 MST"))
}

// String describes the probation in whole sentences.
func (p *Probation) String() string {
	text := fmt.Sprintf("Release %s is on probation: %s.", p.Release, p.End())
	if p.Finalizing {
		return text
	}
	return fmt.Sprintf("%s Until then, the servers can go back to %s, and some features of %s wait.", text, p.Previous, p.Release)
}
