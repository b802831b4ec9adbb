package database

import (
	"testing"

	"waypoint/version"
)

func TestEachReleaseRenewsTheProgramsOfMembers(t *testing.T) {
	own := version.Release
	t.Cleanup(func() { version.Release = own })

	last := 1 // This is the revision in the images of all releases up to 0.6.
	for _, release := range []string{own, "90.0.0", "90.0.1", "90.1.0"} {
		version.Release = release
		got := SupervisorRevision()
		if got <= last {
			t.Errorf("release %s has the revision %d, want more than %d: members would keep older programs", release, got, last)
		}
		last = got
	}
}
