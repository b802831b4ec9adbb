package outdatedpb

import (
	"cmp"
	"slices"
	"time"
)

// WindowLength is how long after the start of a window its update may begin.
const WindowLength = 2 * time.Hour

// Image returns the image of an app or a database, or nil.
func (x *Workspace) Image(name string) *Image {
	for _, image := range x.GetImages() {
		if image.GetName() == name {
			return image
		}
	}
	return nil
}

// FollowsTags reports whether there is anything to ask a registry about.
func (x *Workspace) FollowsTags() bool {
	return slices.ContainsFunc(x.GetImages(), (*Image).FollowsTag)
}

// FollowsTag reports whether checks ask a registry about the image.
func (x *Image) FollowsTag() bool { return x.GetState() != State_STATE_SKIPPED }

// Failure says why the last check has no complete answer about the image, or returns "".
func (x *Image) Failure() string {
	return cmp.Or(x.GetFinding().GetError(), x.GetFinding().GetVersionsError())
}

// WasTried reports whether a job has deployed the newest build before, or has tried to. Unless that build serves, it
// has failed or was rolled back.
func (x *Image) WasTried() bool {
	return slices.Contains(x.GetTried(), x.GetFinding().GetNewestDigest())
}

// Summary says in a few words whether there is something newer.
func (x *Image) Summary() string {
	switch {
	case !x.FollowsTag():
		return "skipped"
	case x.GetState() == State_STATE_OUTDATED:
		return "newer build"
	case len(x.GetFinding().GetNewerVersions()) > 0:
		return "newer version"
	case x.GetState() != State_STATE_CURRENT || x.Failure() != "":
		return "unknown"
	case x.GetFinding().GetCaveat() != "":
		return "check by hand"
	}
	return "up to date"
}
