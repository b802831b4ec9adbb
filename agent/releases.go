package agent

import (
	"cmp"

	"waypoint/agent/leader"
	"waypoint/agent/leader/releases"
	"waypoint/internal/releaselist"
	"waypoint/version"
)

// lookForReleases lets the leader read the list of releases, if this program is of a published one.
func (a *Agent) lookForReleases(loop leader.Loop) {
	if version.URL == "" {
		return
	}
	url := cmp.Or(version.ListURL, releaselist.URLBeside(version.URL))
	a.whileLeader("releases", releases.Task{Loop: loop, Release: version.Release, URL: url, Key: version.Key}.Run)
}
