package problems

import (
	"fmt"

	"waypoint/api/notifypb"
	"waypoint/internal/release"
	"waypoint/version"
)

// ReleaseAvailable is the kind of the notice about a new release of Waypoint.
const ReleaseAvailable Kind = "release-available"

// checkRelease looks whether the leader has found a release that is newer than this server.
func (s *scan) checkRelease() {
	key := keyOf(notifypb.TypeServer, "release")
	found := s.State.MachineSettings().GetReleaseCheck()
	if !release.IsOlder(version.Release, found.GetRelease()) {
		s.ended(key, "No newer release of Waypoint is known", "")
		return
	}

	// The signed list has the hash of the script, and the script has those of the programs. On a machine of the cluster,
	// the script installs into a directory of its own.
	command := fmt.Sprintf("curl -fsSLO %s/install.sh && echo '%s  install.sh' | sha256sum -c - && sh install.sh && "+
		"PATH=/usr/local/lib/waypoint-next:$PATH waypoint machine upgrade", found.GetUrl(), found.GetInstallerSha256())
	s.add(&Problem{
		Key:       key,
		Kind:      ReleaseAvailable,
		Subject:   named("cluster", ""),
		Title:     "Waypoint " + found.GetRelease() + " is available",
		Detail:    "this cluster has " + version.Release,
		Impact:    `"waypoint machine settings -release-check=false" turns these notices off.`,
		Remedy:    command,
		advice:    advise().withNote("Read the upgrade steps in its changelog first.").withCommand("", command),
		adminOnly: true,
	})
}
