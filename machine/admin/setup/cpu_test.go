package setup

import (
	"math/rand/v2"
	"testing"

	"waypoint/api/machinepb"
	"waypoint/test/must"
)

func TestNewClusterGetsTheCPUOfMostMachines(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		s := &survey{machines: empty(t, "a", "b", "c", "d", "e")[:1+random.IntN(5)]}
		for _, f := range s.machines {
			f.Arch = []string{"amd64", "arm64"}[random.IntN(2)]
		}
		accepted := filter(s.machines, func(f *facts) bool { return s.checkCPU(f) == nil })
		wantEqual(t, 2*len(accepted) >= len(s.machines), true)
		for _, f := range s.machines {
			wantEqual(t, s.checkCPU(f) == nil, f.Arch == accepted[0].Arch)
		}
	}
}

func TestReplacementNeedsTheCPUOfMachinesThatDoNotAnswer(t *testing.T) {
	s := adding(t, "a", "b", "c", "d")
	s.peers, s.wishes.Replaces = nil, "c"
	for _, status := range s.cluster.machines {
		status.Machine.Facts = &machinepb.Facts{Arch: "arm64"}
	}
	err := s.checkCPU(s.machines[0])
	if err == nil {
		t.Fatal("the machine was accepted")
	}
	wantText(t, err.Error(), "its CPU is amd64", "use a machine with arm64")
}

func TestClusterWithMixedCPUsStillGetsMachines(t *testing.T) {
	s := adding(t, "a", "b", "c", "d")
	s.machines[0].Arch = "arm64"
	wantEqual(t, s.checkCPU(s.machines[0]) != nil, true)
	s.peers[2].Arch = "arm64"
	for _, f := range s.all() {
		must.NoError(t, s.checkCPU(f))
	}
}
