package outdatedpb

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// WindowLength is how long after the start of a window its update may begin.
const WindowLength = 2 * time.Hour

// DefaultMinAge leaves publishers time to replace a broken build.
const DefaultMinAge = 3 * 24 * time.Hour

// NewWindow returns a window without its minimum age. The start must be valid, and gets the zone UTC unless it has one.
func NewWindow(start, follow string) *Window {
	window := &Window{Start: strings.Join(append(strings.Fields(start), "UTC")[:3], " ")}
	if follow != FollowNone {
		window.Follow = follow
	}
	return window
}

// The values of Window.Follow, Image.Follow and the setting of a job, from the narrowest to the widest.
const (
	FollowNone  = "none"
	FollowPatch = "patch"
	FollowMinor = "minor"
)

// FollowRule is the end of the message about any other value.
const FollowRule = `must be "patch", "minor" or "none"`

// IsFollow reports whether a text is one of these values, or is empty.
func IsFollow(text string) bool {
	return slices.Contains([]string{"", FollowNone, FollowPatch, FollowMinor}, text)
}

// Image returns the image of an app or a database, or nil.
func (x *Workspace) Image(name string) *Image {
	for _, image := range x.GetImages() {
		if image.GetName() == name {
			return image
		}
	}
	return nil
}

// FollowsTags reports whether an update could change any image.
func (x *Workspace) FollowsTags() bool {
	return slices.ContainsFunc(x.GetImages(), (*Image).FollowsTag)
}

// HasQuestions reports whether there is anything to ask a registry about.
func (x *Workspace) HasQuestions() bool {
	hasBases := func(image *Image) bool { return len(image.GetBases()) > 0 }
	return x.FollowsTags() || slices.ContainsFunc(x.GetImages(), hasBases)
}

// FollowsTag reports whether checks ask a registry about the image itself.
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

// HasNewerBuild reports whether the tag has moved away from the build that the finding is about.
func (x *Finding) HasNewerBuild() bool {
	return x.GetDigest() != "" && x.GetNewestDigest() != "" && x.GetDigest() != x.GetNewestDigest() && !x.GetSameBuild()
}

// HasNewerBase reports whether the project has built the image from one that has a newer build.
func (x *Image) HasNewerBase() bool { return len(x.GetBases()) > 0 && x.GetFinding().HasNewerBuild() }

// Version returns the followed tag with a number, or nil.
func (x *Finding) Version(number string) *Version {
	for _, v := range x.GetFollowed() {
		if v.GetNumber() == number {
			return v
		}
	}
	return nil
}

// Summary says in a few words whether there is something newer.
func (x *Image) Summary() string {
	switch {
	case x.HasNewerBase():
		return "newer base"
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

// Number returns the version behind a tag such as "latest" for one of its digests, or "".
func (x *Image) Number(digest string) string { return x.GetFinding().GetNumbers()[digest] }

// Title returns the tag, followed by the version that serves if only a check has found that.
func (x *Image) Title() string { return WithNumber(x.GetTag(), x.Number(x.GetDigest())) }

// WithNumber returns a text such as "wiki:latest (1.9.0)". The number may be empty.
func WithNumber(tag, number string) string {
	if number == "" {
		return tag
	}
	return tag + " (" + number + ")"
}

// Newer returns the newer tags, or else the other version behind the same tag.
func (x *Image) Newer() []string {
	newest := x.Number(x.GetFinding().GetNewestDigest())
	if newest != "" && newest != x.Number(x.GetDigest()) {
		return []string{newest}
	}
	return x.GetFinding().GetNewerVersions()
}
