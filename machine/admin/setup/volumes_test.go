package setup

import (
	"slices"
	"strings"
	"testing"
)

func TestOnlyANewClusterGetsCopiesOfVolumes(t *testing.T) {
	needsPort := func(p *Plan) bool { return slices.Contains(p.portsToOpen(p.Machines[0]), copiesPort()) }
	p := planOf(t, &survey{machines: empty(t, "a", "b", "c")})
	wantEqual(t, p.volumeCopies, 3)
	wantEqual(t, needsPort(p), true)

	byHand := &survey{machines: empty(t, "a")}
	withServer(t, byHand, byHand.machines[0], "", release)
	p = planOf(t, byHand)
	wantEqual(t, p.volumeCopies, 0)
	wantEqual(t, needsPort(p), false)

	s := adding(t, "a", "b")
	wantEqual(t, needsPort(planOf(t, s)), false)
	s.cluster.settings.VolumeCopies = 2
	wantEqual(t, needsPort(planOf(t, s)), true)
}

func TestAKernelWithoutBtrfsIsNoObstacle(t *testing.T) {
	s := &survey{machines: empty(t, "a")}
	s.machines[0].platform.lacksBtrfs = true
	p := planOf(t, s)
	wantEqual(t, p.volumeCopies, 0)
	wantEqual(t, slices.Contains(p.Machines[0].packages, "btrfs-progs"), false)
	wantText(t, strings.Join(p.Notes, "\n"), "The kernel of a has no btrfs")
}

func TestADirectoryForVolumesNeverHidesAStore(t *testing.T) {
	s := finished(t, empty(t, "a")...)
	f := s.machines[0]
	wantProblem := func(text string) {
		t.Helper()
		_, problems := decide(s)
		wantText(t, problems.Error(), text)
	}
	s.wishes.VolumeDir = "/srv/volumes"
	wantProblem("/srv/volumes does not exist")
	f.volumeDirSystem = "xfs"
	wantProblem("/srv/volumes is on xfs")
	f.volumeDirSystem = "btrfs"
	wantEqual(t, planOf(t, s).Machines[0].newService, true)
	f.Store = "/var/lib/waypoint-volumes"
	wantProblem("it keeps volumes in /var/lib/waypoint-volumes already")

	// A machine service that gets a new token keeps its directory.
	s.wishes.VolumeDir = ""
	f.volumeDir = "/srv/volumes"
	f.serviceLogin.tokenID = "revoked"
	wantEqual(t, planOf(t, s).Machines[0].volumeDir, "/srv/volumes")
}
