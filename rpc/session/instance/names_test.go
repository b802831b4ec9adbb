package instance

import (
	"fmt"
	"strings"
	"testing"

	"waypoint/api/deploymentpb"
)

// versionOf returns a version with an instance for each letter: r is ready, s is starting, d is detached, and o is ready
// without an address, as under the entrypoint of release 0.1.
func versionOf(sequence uint64, instances string) version {
	v := version{Deployment: &deploymentpb.Deployment{Sequence: sequence, Status: deploymentpb.Status_STATUS_SUCCEEDED}}
	for n, kind := range instances {
		i := &deploymentpb.Instance{
			State: deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED, Phase: deploymentpb.Phase_PHASE_READY,
			Network: "net", Address: fmt.Sprintf("%d.%d", sequence, n+1),
		}
		switch kind {
		case 's':
			i.Phase = deploymentpb.Phase_PHASE_STARTING
		case 'd':
			i.State = deploymentpb.InstanceState_INSTANCE_STATE_DETACHED
		case 'o':
			i.Network, i.Address = "", ""
		}
		v.instances = append(v.instances, i)
	}
	return v
}

func TestWhereANameLeads(t *testing.T) {
	begun, successor, alone := versionOf(3, ""), versionOf(3, "r"), versionOf(2, "r")
	begun.Status, successor.Storage, alone.Host = deploymentpb.Status_STATUS_RUNNING, &deploymentpb.Storage{Shared: []string{"volume data"}}, "m1"
	for name, test := range map[string]struct {
		released, other version
		want            string
	}{
		"in a swarm":             {versionOf(2, "rr"), versionOf(1, ""), "if lost: 2.1 2.2"},
		"on one engine":          {alone, versionOf(1, ""), "engine"},
		"one is not ready":       {versionOf(2, "sr"), versionOf(1, ""), "only: 2.2"},
		"none is ready":          {versionOf(2, "s"), versionOf(1, ""), "engine"},
		"a deployment has begun": {versionOf(2, "r"), begun, "only: 2.1"},
		"an unreleased version":  {versionOf(2, "r"), versionOf(3, "r"), "only: 2.1"},
		"the old one still runs": {versionOf(2, "r"), versionOf(1, "r"), "only: 2.1"},
		"the old one was killed": {versionOf(2, "r"), versionOf(1, "d"), "if lost: 2.1"},
		"only another is ready":  {versionOf(2, "sd"), versionOf(3, "r"), "only: 2.1"},
		"its node is down":       {versionOf(2, "d"), versionOf(3, "r"), "only: 2.1"},
		"only another runs":      {versionOf(2, ""), versionOf(3, "r"), "only: "},
		"stopped for a volume":   {versionOf(2, ""), successor, "engine"},
		"an old entrypoint":      {versionOf(2, "o"), versionOf(3, "r"), "engine"},
	} {
		got := "engine"
		if n := nameOf(test.released, []version{test.other}, "net"); n != nil {
			got = map[bool]string{true: "only: ", false: "if lost: "}[n.GetOverride()] + strings.Join(n.GetAddresses(), " ")
		}
		if got != test.want {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}
