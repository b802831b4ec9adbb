package drain

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"pgregory.net/rapid"

	"waypoint/runner/engine"
)

type counts = map[string]int

func node(id string, state swarm.NodeState) swarm.Node {
	return swarm.Node{ID: id, Status: swarm.NodeStatus{State: state}}
}

func TestLayoutCountsWhatMayStillRun(t *testing.T) {
	task := func(node string, desired, state swarm.TaskState) swarm.Task {
		return swarm.Task{NodeID: node, DesiredState: desired, Status: swarm.TaskStatus{State: state}}
	}
	l := newLayout([]swarm.Task{
		task("a", swarm.TaskStateRunning, swarm.TaskStateRunning),
		task("a", swarm.TaskStateShutdown, swarm.TaskStateRunning),
		task("a", swarm.TaskStateShutdown, swarm.TaskStateFailed),
		task("b", swarm.TaskStateReady, swarm.TaskStatePreparing),
		task("off", swarm.TaskStateShutdown, swarm.TaskStateRunning),
		task("", swarm.TaskStateRunning, swarm.TaskStatePending),
	}, []swarm.Node{node("off", swarm.NodeStateDown), node("b", swarm.NodeStateUnknown), node("a", swarm.NodeStateReady)})
	if !maps.Equal(l.staying, counts{"a": 1, "b": 1}) || !maps.Equal(l.unfinished, counts{"a": 2, "b": 1}) {
		t.Errorf("staying %v, unfinished %v", l.staying, l.unfinished)
	}
}

func TestShrinkingKeepsTheReadyInstances(t *testing.T) {
	for name, c := range map[string]struct {
		staying, ready counts
		leaving        string
		surplus        int
		want           []string
	}{
		"a drain":                   {counts{"a": 1, "c": 1}, counts{"a": 1, "c": 1}, "c", 1, []string{"b", "c"}},
		"a forced drain":            {counts{"a": 1, "c": 1}, counts{"c": 1}, "c", 1, []string{"b", "c"}},
		"a broken replacement":      {counts{"a": 1, "c": 1}, counts{"c": 1}, "", 1, []string{"a", "b"}},
		"no more than the surplus":  {counts{"a": 1, "b": 1, "c": 1}, counts{}, "", 1, []string{"a"}},
		"an app that is not moving": {counts{"a": 1, "b": 1, "c": 1}, counts{"a": 1}, "", 0, nil},
		"an app with a volume":      {counts{"c": 1}, counts{"c": 1}, "c", 0, []string{"a", "b", "c"}},
	} {
		l := layout{nodes: []string{"a", "b", "c"}, staying: c.staying, ready: c.ready}
		if got := slices.Sorted(slices.Values(l.toClear(c.leaving, c.surplus))); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v are cleared, want %v", name, got, c.want)
		}
	}
}

func TestMachineGetsItsShare(t *testing.T) {
	free := func(tasks counts) load { return load{tasks: tasks, movable: true} }
	for name, c := range map[string]struct {
		services []load
		want     []move
	}{
		"three on two machines": {[]load{free(counts{"a": 2, "b": 1})}, []move{{count: 1}}},
		"six on one machine":    {[]load{free(counts{"a": 6})}, []move{{count: 3}}},
		"spread already":        {[]load{free(counts{"a": 1, "b": 1})}, []move{{}}},
		"with a volume":         {[]load{{tasks: counts{"a": 4}}}, []move{{}}},
		"stopped":               {[]load{free(counts{})}, []move{{}}},
		"single instances":      {[]load{free(counts{"a": 1}), free(counts{"a": 1}), free(counts{"b": 1})}, []move{{1, "a"}, {}, {}}},
	} {
		if got := planMoves(c.services, "c", false); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestMovesNeverPileUpAnApp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		services := make([]load, rapid.IntRange(1, 8).Draw(t, "services"))
		for i := range services {
			services[i] = load{tasks: counts{}, movable: rapid.Bool().Draw(t, "movable")}
			for _, node := range []string{"a", "b", "c", "new"} {
				services[i].tasks[node] = rapid.IntRange(0, 3).Draw(t, node)
			}
		}
		for i, m := range planMoves(services, "new", false) {
			s := services[i]
			most := slices.Max(slices.Collect(maps.Values(s.tasks)))
			if m.count > 0 && (!s.movable || s.tasks["new"]+m.count > most || m.from == "new") {
				t.Fatalf("%v gets the move %v", s, m)
			}
			if m.from != "" && s.tasks[m.from] != 1 {
				t.Fatalf("the move %v clears a node with several instances of %v", m, s)
			}
			for range m.count {
				if m.from == "" {
					s.tasks[busiest(s.tasks, func(string) bool { return true })]--
				} else {
					s.tasks[m.from]--
				}
				s.tasks["new"]++
			}
			if most = slices.Max(slices.Collect(maps.Values(s.tasks))); s.movable && most > s.tasks["new"]+1 {
				t.Fatalf("%v is not spread after the move %v", s, m)
			}
		}
	})
}

func TestOnlyAppsWithoutStorageAreDoubled(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*swarm.ServiceSpec)
		want   bool
	}{
		"plain": {func(*swarm.ServiceSpec) {}, true},
		"tmpfs": {func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeTmpfs}}
		}, true},
		"volume": {func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume}}
		}, false},
		"pinned": {func(s *swarm.ServiceSpec) {
			s.TaskTemplate.Placement = &swarm.Placement{Constraints: engine.PinnedTo("a")}
		}, false},
		"exclusive": {func(s *swarm.ServiceSpec) { s.Labels = map[string]string{engine.LabelExclusive: "port 25"} }, false},
	} {
		a := &app{service: &engine.Service{}}
		a.service.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{}
		c.change(&a.service.Spec)
		if a.mayBeDoubled() != c.want {
			t.Errorf("%s: may be doubled: %v", name, !c.want)
		}
	}
}

func TestSurplusOfAnInterruptedJobIsNotWanted(t *testing.T) {
	for replicas, want := range map[uint64]int{0: 0, 3: 3, 5: 3} {
		a := &app{service: &engine.Service{}}
		a.service.Spec.Labels = map[string]string{engine.LabelReplicas: "3"}
		a.service.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &replicas}
		if got := a.wanted(); got != want {
			t.Errorf("a service with %d replicas wants %d, not %d", replicas, got, want)
		}
	}
}

func TestMachineThatJoinedAgainIsItsNewestNode(t *testing.T) {
	named := func(id, host string, age time.Duration) swarm.Node {
		return swarm.Node{ID: id, Meta: swarm.Meta{CreatedAt: time.Now().Add(-age)}, Description: swarm.NodeDescription{Hostname: host}}
	}
	nodes := []swarm.Node{named("old", "b", time.Hour), named("new", "b", time.Minute), named("older", "b", 2*time.Hour), named("other", "a", 0)}
	if got, none := findNode(nodes, "b"), findNode(nodes, "c"); got != "new" || none != "" {
		t.Errorf("b is %q, and c is %q", got, none)
	}
}

func TestTheSpareGetsNoOnlyInstance(t *testing.T) {
	only := load{tasks: map[string]int{"a": 1}, movable: true}
	several := load{tasks: map[string]int{"a": 2, "b": 1}, movable: true}

	want := []move{{}, {}, {}, {count: 1}}
	if got := planMoves([]load{only, only, only, several}, "c", true); !slices.Equal(got, want) {
		t.Errorf("the moves are %v, want %v", got, want)
	}
}

func TestMovesSpreadAnAppOverZones(t *testing.T) {
	zones := map[string]string{"a": "x", "b": "x", "c": "y", "d": "y"}
	busy := load{tasks: map[string]int{"c": 5}}
	for name, c := range map[string]struct {
		tasks  map[string]int
		target string
		want   move
	}{
		"to an empty zone":          {map[string]int{"a": 1, "b": 1}, "d", move{count: 1, from: "a"}},
		"not out of its last zone":  {map[string]int{"a": 1, "c": 1}, "b", move{}},
		"within a zone, for a load": {map[string]int{"a": 1, "c": 1}, "d", move{count: 1, from: "c"}},
	} {
		got := planMoves([]load{{tasks: c.tasks, movable: true, zones: zones}, busy}, c.target, false)[0]
		if got != c.want {
			t.Errorf("%s: the move is %+v, want %+v", name, got, c.want)
		}
	}
}
