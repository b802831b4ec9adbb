package swarm

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/test/must"
)

// electing is an engine whose swarm has no leader until a certain time.
type electing struct {
	Engine
	until time.Time
	after State
}

func (e electing) State(context.Context) (*State, error) {
	if time.Now().Before(e.until) {
		return &State{Manager: e.after.Manager, Problem: "The swarm does not have a leader"}, nil
	}
	return &e.after, nil
}

func (electing) Remove(context.Context, string) error { return nil }

// clusterWithSwarm has recorded a swarm whose only manager is "a".
type clusterWithSwarm struct{ runnerpb.RunnerServiceClient }

func (clusterWithSwarm) GetSwarm(
	context.Context, *runnerpb.GetSwarmRequest, ...grpc.CallOption,
) (*runnerpb.GetSwarmResponse, error) {
	return &runnerpb.GetSwarmResponse{Swarm: &runnerpb.Swarm{Managers: []string{"a:2377"}}}, nil
}

func memberDuringElection(lasts time.Duration, after State) *Member {
	m := New(Config{Engine: electing{until: time.Now().Add(lasts), after: after}}, nil, nil)
	m.cluster = clusterWithSwarm{}
	return m
}

func TestAJobWaitsForAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output strings.Builder
		m := memberDuringElection(20*time.Second, State{Managers: []string{"a:2377"}})
		_, err := m.Run(t.Context(), nil, &output)
		must.NoError(t, err)
		if want := "waiting until the swarm has a leader\n"; output.String() != want {
			t.Errorf("the output is %q, want %q", &output, want)
		}
	})
}

func TestARemovalWaitsForAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := Node{ID: "lost", Host: "n1", Down: true}
		m := memberDuringElection(20*time.Second, State{Manager: true, Nodes: []Node{lost}})
		removal, err := m.Remove(t.Context(), nil, lost.Host, io.Discard)
		if err != nil || len(removal.Nodes) != 1 {
			t.Errorf("the removal is %+v, %v", removal, err)
		}
	})
}

func TestOnlyTheFirstJobWaitsForASwarmThatHasLostItsManagers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		m := memberDuringElection(time.Hour, State{Manager: true})
		for range 3 {
			if _, err := m.Run(t.Context(), nil, io.Discard); !errs.Is(err, errs.Conflict) {
				t.Errorf("the error is %v, want a conflict", err)
			}
		}
		if took := time.Since(began); took < electionTime || took >= 2*electionTime {
			t.Errorf("the jobs took %s, want about %s", took, electionTime)
		}
	})
}
