package lifecycle

import (
	"slices"

	"waypoint/api/runnerpb"
)

// StillCopied says which data the other machines must still get from a machine before it can be drained, or "".
func (c *Cluster) StillCopied(name string) string {
	for _, finding := range c.findings(name) {
		if slices.Contains([]string{"no-current-copy", "no-sync-replica", "only-image"}, finding.GetKind()) {
			return finding.GetText()
		}
	}
	return ""
}

// ImagesOutlast reports whether another manager has all images of the swarm's services that a machine has.
func (c *Cluster) ImagesOutlast(name string) bool {
	own := c.Runner(name).GetServices()
	isOnlyHere := func(id string) bool { return !slices.Contains(own.GetMissingImages(), id) }
	hasAll := func(r *runnerpb.Runner) bool {
		report := r.GetServices()
		isKnown := r.GetHost() != name && isConnected(r) && report.GetComplete()
		return isKnown && !slices.ContainsFunc(report.GetMissingImages(), isOnlyHere)
	}
	return !own.GetComplete() || slices.ContainsFunc(c.Runners, hasAll)
}
