package probation

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/clusterpb"
	"waypoint/api/versionpb"
	"waypoint/fsm/state"
	"waypoint/internal/task"
	"waypoint/protocol/upgrade"
	"waypoint/test/must"
	"waypoint/version"
)

// servers are the keepers of a, b and c, which share a state. Each test runs in a bubble of synctest.
type servers struct {
	t       *testing.T
	store   *state.Store
	keepers map[string]*Keeper
	stops   map[string]func()

	mu        sync.Mutex
	leader    string
	problems  []uint64
	committed map[string]bool
	isBroken  map[string]bool // the server cannot mark its data
}

// run gives a test three servers of the previous release.
func run(t *testing.T, test func(*testing.T, *servers)) {
	synctest.Test(t, func(t *testing.T) {
		s := &servers{
			t: t, store: state.New(), leader: "a", keepers: map[string]*Keeper{}, stops: map[string]func(){},
			committed: map[string]bool{}, isBroken: map[string]bool{},
		}
		s.write(func(w *state.WriteTx) { w.SetCluster("cluster", "epoch", version.Ranges().GetNode().GetMin()) })
		for _, name := range []string{"a", "b", "c"} {
			s.goBack(name)
		}
		test(t, s)
	})
}

func (s *servers) write(change func(*state.WriteTx)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entry := s.store.Begin()
	w := entry.Command()
	change(w)
	w.Commit()
	entry.Commit(s.store.Meta().Index+1, time.Now())
}

func (s *servers) put(name string, build *versionpb.Build, record *clusterpb.Probation) {
	row := &clusterpb.Node{Id: name, Name: name, Build: build, BootedAt: timestamppb.Now(), Probation: record}
	s.write(func(w *state.WriteTx) { state.Put(w, row) })
}

// goBack starts a server with the previous release, which drops its record.
func (s *servers) goBack(name string) {
	if stop := s.stops[name]; stop != nil {
		stop()
	}
	s.put(name, &versionpb.Build{Release: version.Build().GetPrevious() + ".0"}, nil)
	synctest.Wait()
}

// start starts servers with this release.
func (s *servers) start(names ...string) {
	for _, name := range names {
		if stop := s.stops[name]; stop != nil {
			stop()
		}
		s.put(name, version.Build(), s.store.Read().Node(name).GetProbation())

		ctx, cancel := context.WithCancel(s.t.Context())
		s.keepers[name] = s.newKeeper(name)
		go func(k *Keeper) { _ = k.Run(ctx) }(s.keepers[name]) // It returns no error.
		s.stops[name] = func() {
			cancel()
			synctest.Wait()
		}
		s.t.Cleanup(cancel)
		synctest.Wait()
	}
}

func (s *servers) newKeeper(name string) *Keeper {
	ready := make(chan struct{})
	close(ready)
	locked := func(fn func() bool) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return fn()
	}

	return &Keeper{Config: Config{
		NodeID: name, Build: version.Build(), Store: s.store, Ready: ready, Now: time.Now, Logger: hclog.NewNullLogger(),
		Leads: func() bool { return locked(func() bool { return s.leader == name }) },
		Record: func(_ context.Context, record *clusterpb.Probation) error {
			if record.GetFinalizing() && !locked(func() bool { return s.committed[name] }) {
				s.t.Errorf("%s records that it is finalizing, but the previous release still opens its data", name)
			}
			s.put(name, version.Build(), record)
			return nil
		},
		KnownProblems: func() []uint64 { return s.currentProblems() },
		HasWorsened: func(known []uint64) bool {
			return slices.ContainsFunc(s.currentProblems(), func(p uint64) bool { return !slices.Contains(known, p) })
		},
		Commit: func(context.Context) error {
			if !locked(func() bool { s.committed[name] = !s.isBroken[name]; return s.committed[name] }) {
				return errors.New("the disk is full")
			}
			return nil
		},
	}}
}

func (s *servers) currentProblems() []uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.problems
}

func (s *servers) change(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fn()
}

// after waits, and wants exactly these servers to be finalizing.
func (s *servers) after(wait time.Duration, want string) {
	s.t.Helper()
	must.NoError(s.t, task.Sleep(s.t.Context(), wait))
	synctest.Wait()

	var finalizing []string
	for _, node := range s.store.Read().Nodes() {
		if node.GetProbation().GetFinalizing() {
			finalizing = append(finalizing, node.GetName())
		}
	}
	if got := strings.Join(finalizing, " "); got != want {
		s.t.Fatalf("after %s, the servers %q are finalizing, want %q", wait, got, want)
	}
}

const day = upgrade.ProbationTime

func TestTheDayBeginsWithTheLastServerAndOutlastsRestarts(t *testing.T) {
	run(t, func(t *testing.T, s *servers) {
		s.start("a", "b")
		s.after(2*day, "")
		s.start("c")
		s.after(day/2, "")
		s.start("a", "b", "c")
		s.after(day/2-time.Minute, "")
		s.after(2*time.Minute, "a b c")
	})
}

func TestGoingBackBeginsTheDayAgain(t *testing.T) {
	run(t, func(t *testing.T, s *servers) {
		s.start("a", "b", "c")
		s.after(day-time.Hour, "")
		s.goBack("c")
		s.after(2*day, "")
		s.start("c")
		s.after(day-time.Minute, "")
		s.after(2*time.Minute, "a b c")
	})
}

func TestOnlyANewProblemProlongsTheProbation(t *testing.T) {
	run(t, func(t *testing.T, s *servers) {
		s.problems = []uint64{1}
		s.start("b")
		s.change(func() { s.problems = []uint64{1, 2} })
		s.start("c", "a")
		s.after(2*day, "")

		s.change(func() { s.problems = []uint64{1} })
		s.after(calmTime-time.Minute, "")
		s.after(2*time.Minute, "a b c")
	})
}

func TestALeaderThatKeepsCrashingFinalizesNothing(t *testing.T) {
	run(t, func(t *testing.T, s *servers) {
		s.start("a", "b", "c")
		s.after(day-calmTime, "")
		for range 20 {
			s.start("a")
			s.after(calmTime/2, "")
		}
	})
}

func TestAHoldOutlastsTheServerThatWasAsked(t *testing.T) {
	run(t, func(t *testing.T, s *servers) {
		s.start("a", "b", "c")
		_, err := s.keepers["c"].Hold(t.Context(), true)
		must.NoError(t, err)
		synctest.Wait()

		s.goBack("c")
		s.start("c")
		s.after(3*day, "")

		_, err = s.keepers["b"].Hold(t.Context(), false)
		must.NoError(t, err)
		s.after(calmTime+time.Minute, "a b c")
	})
}

func TestFinalizingNeedsEachServerAndCannotBeTakenBack(t *testing.T) {
	run(t, func(t *testing.T, s *servers) {
		s.start("a", "b")
		if err := s.keepers["a"].Finalize(t.Context()); err == nil || !strings.Contains(err.Error(), "has not reached c") {
			t.Errorf("finalizing with an old server gives %v, want a refusal that names c", err)
		}

		s.change(func() { s.isBroken["c"] = true })
		s.start("c")
		must.NoError(t, s.keepers["b"].Finalize(t.Context()))
		s.after(time.Hour, "a b")
		if _, err := s.keepers["a"].Hold(t.Context(), true); err == nil || !strings.Contains(err.Error(), "too late") {
			t.Errorf("a hold after the finalizing gives %v, want that it is too late", err)
		}

		s.change(func() { s.isBroken["c"] = false })
		s.after(time.Minute, "a b c")
	})
}
