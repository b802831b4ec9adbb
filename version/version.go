// Package version holds the release, the commit and the protocol ranges of this
// build, and the table of the ranges of each release.
//
// It must not know how ranges are compared or sent: that is package protocol.
package version

import "waypoint/api/versionpb"

// These variables are set by the linker (see GNUmakefile) and never change
// afterwards. The defaults mark a build of unreleased code.
var (
	Release = "0.8.0-dev" // semantic version
	Commit  = "unknown"   // short git hash, with "-dirty" if the tree was changed
	URL     = ""          // of the folder with the files of this release, if it is published
	ListURL = ""          // of the newest list of releases, unless that is beside the folder
	Key     = ""          // with which the publisher may sign that list: SSH public keys in base64, with commas between them
)

// Build describes this build.
func Build() *versionpb.Build {
	table := Releases()
	return &versionpb.Build{
		Release:  Release,
		Commit:   Commit,
		Ranges:   Ranges(),
		Previous: previous(table),
		Oldest:   table[0].Name,
	}
}

// previous returns the name of the release before the last one of the table.
func previous(table []ReleaseRow) string {
	if len(table) < 2 {
		return ""
	}
	return table[len(table)-2].Name
}

// Ranges returns the protocol ranges of this build: those of the newest release
// in the table. The caller may change the result.
func Ranges() *versionpb.Ranges {
	releases := Releases()
	return releases[len(releases)-1].Ranges()
}
