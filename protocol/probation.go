package protocol

import (
	"waypoint/api/versionpb"
	"waypoint/errs"
)

// firstWithProbation is the node version of the first release whose servers can return to the release before.
const firstWithProbation = 10

// FinalizeCommand ends a probation.
const FinalizeCommand = "waypoint operator upgrade finalize"

// OnProbation reports whether a server of a build writes only what the previous release reads, while a version of the
// node protocol is active. An upgrade that has skipped releases has no probation.
func OnProbation(build *versionpb.Build, active uint32) bool {
	node := build.GetRanges().GetNode()
	return node.GetCurrent() >= firstWithProbation && node.GetMin() <= active && active < node.GetCurrent()
}

// StoredAs returns the build to name in the state that a server writes. Releases refuse the state of later ones, so
// during a probation that is the previous release.
func StoredAs(own *versionpb.Build, active uint32) *versionpb.Build {
	if OnProbation(own, active) {
		return &versionpb.Build{Release: own.GetPrevious()}
	}
	return own
}

// NeedsFinalizing returns the error for something that the active version of the node protocol lacks.
func NeedsFinalizing(what string) error {
	return errs.New(errs.Unimplemented, "%s needs the upgrade of the servers to be finalized: "+
		"once all of them run the new release, run %q", what, FinalizeCommand)
}
