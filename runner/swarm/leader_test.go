package swarm

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"waypoint/api/runnerpb"
	"waypoint/test/must"
)

// managed is the engine of a manager, and the cluster beside it. A demoted leader hands over to the manager that
// has been one for longest.
type managed struct {
	Engine
	runnerpb.RunnerServiceClient

	nodes     []Node // the managers come in the order of their promotion
	answer    *runnerpb.GetSwarmResponse
	withRole  string // the node with an app that may run only on managers
	changes   []string
	isPatient bool
	failAt    int // the number of the change that fails, from 1
}

var founded = time.Unix(1e9, 0)

// newManaged returns managers with these names, of which the first one leads. Machine a has founded the swarm.
func newManaged(hosts ...string) *managed {
	s := &managed{answer: &runnerpb.GetSwarmResponse{}}
	for i, host := range hosts {
		joined := founded.Add(time.Duration(host[0]-'a') * time.Minute)
		s.nodes = append(s.nodes, Node{ID: host, Host: host, Manager: true, Ready: true, Leader: i == 0, JoinedAt: joined})
	}
	return s
}

func (s *managed) member() *Member {
	m := New(Config{Engine: s}, nil, nil)
	m.cluster = s
	return m
}

func (s *managed) GetSwarm(context.Context, *runnerpb.GetSwarmRequest, ...grpc.CallOption) (*runnerpb.GetSwarmResponse, error) {
	return s.answer, nil
}

func (s *managed) State(context.Context) (*State, error) {
	state := &State{Manager: true, CreatedAt: founded, Nodes: slices.Clone(s.nodes)}
	for _, n := range s.nodes {
		if n.Manager {
			state.Managers = append(state.Managers, n.Host)
		}
	}
	return state, nil
}

func (s *managed) NeedsRole(_ context.Context, node string) (bool, error) {
	return node == s.withRole, nil
}

func (s *managed) SetPatient(_ context.Context, isPatient bool) error {
	s.isPatient = isPatient
	return nil
}

func (s *managed) SetManager(_ context.Context, node string, manager bool) error {
	if len(s.changes)+1 == s.failAt {
		return errors.New("the job is lost")
	}
	s.changes = append(s.changes, map[bool]string{false: "-", true: "+"}[manager]+node)

	at := slices.IndexFunc(s.nodes, func(n Node) bool { return n.ID == node })
	changed := s.nodes[at]
	if changed.Leader && !s.isPatient {
		return errors.New("the swarm has ended the containers of its former leader")
	}
	s.nodes = slices.Delete(s.nodes, at, at+1)
	s.nodes[0].Leader = s.nodes[0].Leader || changed.Leader
	changed.Manager, changed.Leader = manager, false
	s.nodes = append(s.nodes, changed)
	return nil
}

func TestTheLeadershipReachesAnyManagerOrLeavesWhatTheNextLookMends(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		all := []string{"a", "b", "c", "d", "e"}[:rapid.SampledFrom([]int{3, 5}).Draw(t, "managers")]
		s := newManaged(rapid.Permutation(all).Draw(t, "order")...)
		s.failAt = rapid.IntRange(0, 8).Draw(t, "failure")
		spare := rapid.SampledFrom(all).Draw(t, "spare")

		err := s.member().Lead(context.Background(), spare, io.Discard)
		workers := slices.DeleteFunc(slices.Clone(s.nodes), func(n Node) bool { return n.Manager })
		switch {
		case slices.Contains(s.changes, "-"+spare):
			t.Fatalf("the changes %q have demoted the spare %s, which runs the job", s.changes, spare)
		case err == nil && (len(workers) > 0 || s.nodes[0].Host != spare || !s.nodes[0].Leader):
			t.Fatalf("the nodes are %+v, want only managers, and the leader %s", s.nodes, spare)
		case err != nil && len(s.changes)+1 != s.failAt:
			t.Fatalf("after the changes %q: %v", s.changes, err)
		case len(workers) > 1, len(workers) == 1 && balance(s.nodes, len(all), nil).action != promote:
			t.Fatalf("the workers are %+v, want at most one, which is promoted next", workers)
		}
	})
}

func TestALeaderStaysIfItsDemotionWouldDoHarm(t *testing.T) {
	for want, change := range map[string]func(*managed){
		"too few of the others answer": func(s *managed) { s.nodes[2].Ready = false },
		"may run only on managers":     func(s *managed) { s.withRole = "b" },
		`"waypoint machine reboot b"`:  func(s *managed) { s.nodes[1].JoinedAt = founded.Add(time.Hour) },
	} {
		s := newManaged("b", "a", "c")
		change(s)
		err := s.member().Lead(t.Context(), "c", io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) || len(s.changes) > 0 {
			t.Errorf("the changes are %q, and the error is %v; want none, and %s", s.changes, err, want)
		}
	}
}

func TestALeaderStepsDownWithoutTheFounderOnceItHasRebooted(t *testing.T) {
	s := newManaged("b", "c", "d")
	s.answer.BootedAt = map[string]*timestamppb.Timestamp{"b": timestamppb.New(founded.Add(time.Hour))}
	for _, host := range []string{"d", "b"} {
		must.NoError(t, s.member().StepDown(t.Context(), host, io.Discard))
	}
	if want := []string{"-b", "+b"}; !slices.Equal(s.changes, want) {
		t.Errorf("the changes are %q, want %q", s.changes, want)
	}
}

func TestAnIsolatedMachineIsAWorkerUntilItsIsolationEnds(t *testing.T) {
	s := newManaged("a", "b", "c")
	s.answer.Isolated = []string{"c"}
	for _, host := range []string{"b", "c", "c"} {
		must.NoError(t, s.member().Demote(t.Context(), host, io.Discard))
	}
	if want := []string{"-c"}; !slices.Equal(s.changes, want) {
		t.Fatalf("the changes are %q, want %q", s.changes, want)
	}

	hash := sha256.Sum256(nil)
	v := view{engine: &State{Manager: true, Nodes: s.nodes}, swarm: &runnerpb.Swarm{JoinTokenHash: hash[:]}, servers: 3}
	for isolated, want := range map[string]action{"c": nothing, "": promote} {
		v.isolated = []string{isolated}
		if got, err := v.next(); err != nil || got.action != want {
			t.Errorf("with %q isolated, the step is %v, %v; want the action %d", isolated, got, err, want)
		}
	}
}

func TestTheTurnsAreBounded(t *testing.T) {
	s := newManaged("a", "b", "c")
	if err := s.member().Lead(t.Context(), "unlucky", io.Discard); err == nil || len(s.changes) != 12 {
		t.Errorf("the changes are %q, and the error is %v; want six turns, and an error", s.changes, err)
	}
}

func TestTheUsualHeartbeatReturnsOnceAllManagersAreBack(t *testing.T) {
	hash := sha256.Sum256(nil)
	for words, want := range map[string]action{"m m w": promote, "m m m": endPatience} {
		list, _ := nodes(words)
		state := &State{Manager: true, Nodes: list, IsPatient: true}
		v := view{engine: state, swarm: &runnerpb.Swarm{JoinTokenHash: hash[:]}, servers: 3}
		if got, err := v.next(); err != nil || got.action != want {
			t.Errorf("%s: the step is %v, %v; want the action %d", words, got, err, want)
		}
	}
}
