package runner_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/wait"
	"waypoint/runner"
	"waypoint/runner/plugin"
	"waypoint/runner/swarm"
)

// engines are fake Docker engines that reach each other.
type engines struct {
	initialize chan struct{} // closed when they may make swarms

	mu   sync.Mutex
	made int // number of swarms
	all  []*engine
}

// engine is one of them.
type engine struct {
	*engines
	addr    string
	swarm   string // "": none
	manager bool
	down    bool
	problem string
	hangs   bool
	ignored int // number of calls that got no answer
}

func (s *engines) add(addr, swarm string) *engine {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := &engine{engines: s, addr: addr, swarm: swarm, manager: swarm != ""}
	s.all = append(s.all, e)
	return e
}

func (e *engine) State(ctx context.Context) (*swarm.State, error) {
	if e.ignoresCall() {
		<-ctx.Done()
		return nil, ctx.Err()
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	s := &swarm.State{Inactive: e.swarm == "", Manager: e.manager, ID: e.swarm, JoinToken: "token of " + e.swarm}
	s.Problem = e.problem
	for _, other := range e.all {
		if e.swarm == "" || other.swarm != e.swarm {
			continue
		}
		s.Nodes = append(s.Nodes, swarm.Node{ID: other.addr, Host: other.addr, Manager: other.manager, Ready: !other.down, Down: other.down})
		if other.manager {
			s.Managers = append(s.Managers, other.addr+":2377")
		}
	}
	return s, nil
}

func (e *engine) Init(ctx context.Context, _ string, _ ...string) error {
	select {
	case <-e.initialize:
	case <-ctx.Done():
		return ctx.Err()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.made++
	e.swarm, e.manager = fmt.Sprint("swarm ", e.made), true
	return nil
}

func (e *engine) Join(_ context.Context, _ string, managers []string, token string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if slices.Contains(managers, e.addr+":2377") {
		return errs.New(errs.Unavailable, "the engine has asked itself")
	}
	for _, other := range e.all {
		if other.manager && slices.Contains(managers, other.addr+":2377") && token == "token of "+other.swarm {
			e.swarm = other.swarm
			return nil
		}
	}
	return errs.New(errs.Unavailable, "no manager responds")
}

func (e *engine) Stranded(context.Context) ([]swarm.Stranded, error) { return nil, nil }

func (e *engine) LengthenCertificates(context.Context) error { return nil }

func (e *engine) Label(context.Context, plugin.Labels) error { return nil }

func (e *engine) Pin(context.Context, swarm.Stranded, string) error { return nil }

func (e *engine) NeedsRole(context.Context, string) (bool, error) { return false, nil }

func (e *engine) SetPatient(context.Context, bool) error { return nil }

func (e *engine) SetManager(_ context.Context, node string, manager bool) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, other := range e.all {
		if other.addr == node {
			other.manager = manager
		}
	}
	return nil
}

func (e *engine) Remove(_ context.Context, node string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, other := range e.all {
		if other.addr == node && other.manager {
			return errs.New(errs.Conflict, "it is a manager")
		}
		if other.addr == node {
			other.swarm = ""
		}
	}
	return nil
}

func (e *engine) stop() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.swarm, e.manager = "", false
}

func (e *engine) loseLeader() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.problem = "the swarm does not have a leader"
}

func (e *engine) findLeader() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.problem = ""
}

func (e *engine) hang() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.hangs = true
}

// ignoresCall reports whether a call gets no answer, and counts such calls.
func (e *engine) ignoresCall() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.hangs {
		e.ignored++
	}
	return e.hangs
}

func (e *engine) hasIgnoredACall() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.ignored > 0
}

// with is the configuration of a runner on the engine's machine.
func (e *engine) with(makeNew bool) func(*runner.Config) {
	return func(c *runner.Config) {
		c.Name, c.Host = e.addr, e.addr
		c.Swarm = &swarm.Config{Addr: e.addr, New: makeNew, Engine: e, Interval: 100 * time.Millisecond}
	}
}

func (b *fixture) swarmJobs(host string) (jobs []*jobpb.Job) {
	for _, job := range b.Store.Read().Jobs(state.JobFilter{}) {
		spec := job.GetSpec()
		if spec.GetOperation() == jobpb.Operation_OPERATION_SWARM && (host == "" || spec.GetTarget().GetHost() == host) {
			jobs = append(jobs, job)
		}
	}
	return jobs
}

func (b *fixture) awaitRoles(want string) {
	b.Helper()
	wait.For(b.T, timeout, "the roles "+want, func() bool {
		var roles []string
		for _, r := range b.Store.Read().Runners() {
			if r.GetState() == runnerpb.State_STATE_ATTACHED {
				roles = append(roles, strings.ToLower(strings.TrimPrefix(r.GetSwarmRole().String(), "SWARM_ROLE_")))
			}
		}
		return strings.Join(roles, " ") == want
	})
}

func TestMachinesThatStartTogetherMakeOneSwarm(t *testing.T) {
	b := newFixture(t, 15*time.Second, 3)
	s := &engines{initialize: make(chan struct{})}
	for _, addr := range []string{"a", "b", "c", "d"} {
		b.start(s.add(addr, "").with(false))
	}
	wait.For(t, timeout, "four jobs", func() bool { return len(b.swarmJobs("")) == 4 })
	close(s.initialize)
	wait.For(t, timeout, "three managers", func() bool {
		state, _ := s.all[0].State(t.Context())
		return len(state.Managers) == 3 && len(state.Nodes) == 4
	})
	if s.made != 1 {
		t.Errorf("%d swarms were made", s.made)
	}
	wait.For(t, timeout, "the roles", func() bool {
		roles := map[runnerpb.SwarmRole]int{}
		for _, r := range b.Store.Read().Runners() {
			roles[r.GetSwarmRole()]++
		}
		return roles[runnerpb.SwarmRole_SWARM_ROLE_MANAGER] == 3 && roles[runnerpb.SwarmRole_SWARM_ROLE_WORKER] == 1
	})
	for _, job := range b.swarmJobs("") {
		if job.GetError() != "" {
			t.Errorf("a job has failed: %s", job.GetError())
		}
	}
}

func TestEngineInAnotherSwarmIsLeftAlone(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	s := &engines{initialize: make(chan struct{})}
	close(s.initialize)
	b.start(s.add("a", "adopted").with(false))
	b.awaitRoles("manager")
	other := s.add("b", "private")
	b.start(other.with(false))
	wait.For(t, timeout, "a job to fail", func() bool {
		jobs := b.swarmJobs("b")
		return len(jobs) > 0 && strings.Contains(jobs[0].GetError(), "docker swarm leave --force")
	})
	b.awaitRoles("manager none")
	if state, _ := other.State(t.Context()); state.ID != "private" {
		t.Errorf("the engine is in %q", state.ID)
	}
	other.stop()
	b.awaitRoles("manager worker")
}

// manager is a runner on a machine whose engine manages the swarm.
type manager struct {
	engine *engine
	stop   func()
}

// startManagers starts runners that look at their engines only once, so the cluster hears of no later fault.
// It returns the one that gets the next job, and its ID.
func (b *fixture) startManagers(hosts ...string) (first manager, id string) {
	b.Helper()
	s := &engines{}
	for _, host := range hosts {
		s.add(host, "adopted")
	}

	byHost := map[string]manager{}
	for i, e := range s.all {
		_, stop := b.start(func(c *runner.Config) {
			e.with(false)(c)
			c.Swarm.Interval = time.Hour
		})
		byHost[e.addr] = manager{engine: e, stop: stop}
		b.awaitRoles(strings.TrimSpace(strings.Repeat("manager ", i+1)))
	}

	chosen := b.Store.Read().Runners()[0]
	return byHost[chosen.GetHost()], chosen.GetId()
}

// wantLeftBy waits until the job has succeeded, and fails the test unless it went from this runner to another one.
func (b *fixture) wantLeftBy(runnerID, jobID string) {
	b.Helper()
	job := b.ended(jobID, jobpb.State_STATE_SUCCEEDED)
	if job.GetRunnerId() == runnerID || job.GetUnstartedAttempts() == 0 {
		b.Errorf("runner %s ran the job after %d unstarted attempts; want that %s leaves it to another one",
			job.GetRunnerId(), job.GetUnstartedAttempts(), runnerID)
	}
}

func TestAJobLeavesARunnerWhoseEngineHasJustFailed(t *testing.T) {
	t.Parallel()
	faults := map[string]func(*engine){"no leader": (*engine).loseLeader, "no answer": (*engine).hang}
	for name, fail := range faults {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t, 15*time.Second, 1)
			b.project(wholeApp)
			first, id := b.startManagers("a", "b", "c")

			fail(first.engine)

			b.wantLeftBy(id, b.submit(b.spec(jobpb.Operation_OPERATION_UP)))
		})
	}
}

func TestAJobLeavesARunnerThatStopsWhileItWaitsForItsEngine(t *testing.T) {
	t.Parallel()
	b := newFixture(t, 15*time.Second, 1)
	b.project(wholeApp)
	first, id := b.startManagers("a", "b", "c")
	first.engine.hang()

	job := b.submit(b.spec(jobpb.Operation_OPERATION_UP))
	wait.For(t, timeout, "a question to the engine", first.engine.hasIgnoredACall)
	first.stop()

	b.wantLeftBy(id, job)
}

func TestAJobWaitsForTheEngineOfTheOnlyRunner(t *testing.T) {
	t.Parallel()
	b := newFixture(t, 15*time.Second, 1)
	b.project(wholeApp)
	only, _ := b.startManagers("a")
	only.engine.loseLeader()

	job := b.submit(b.spec(jobpb.Operation_OPERATION_UP))
	wait.For(t, timeout, "an attempt that does not start", func() bool { return b.job(job).GetUnstartedAttempts() > 0 })
	only.engine.findLeader()

	b.ended(job, jobpb.State_STATE_SUCCEEDED)
}

func TestLostSwarmIsReplacedOnRequest(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	s := &engines{initialize: make(chan struct{})}
	close(s.initialize)
	first := s.add("a", "lost")
	_, stop := b.start(first.with(false))
	b.awaitRoles("manager")
	stop()
	first.stop()
	second := s.add("b", "")
	_, stop = b.start(second.with(false))
	wait.For(t, timeout, "a job to fail", func() bool {
		jobs := b.swarmJobs("b")
		return len(jobs) > 0 && strings.Contains(jobs[0].GetError(), "-swarm-new")
	})
	stop()
	b.start(second.with(true))
	b.awaitRoles("manager")
	b.start(first.with(false))
	b.awaitRoles("worker manager")
}

// A machine that was a manager comes back with a new disk. The swarm still has its address.
func TestReplacedMachineJoinsTheOthers(t *testing.T) {
	b := newFixture(t, 15*time.Second, 3)
	s := &engines{initialize: make(chan struct{})}
	close(s.initialize)
	replaced := s.add("a", "swarm")
	_, stop := b.start(replaced.with(false))
	b.awaitRoles("manager")
	other := s.add("b", "swarm")
	b.start(other.with(false))
	b.awaitRoles("manager manager")
	stop()
	replaced.stop()
	b.start(replaced.with(true)) // which must not make another swarm either
	b.awaitRoles("worker manager")
	if s.made != 0 {
		t.Errorf("%d swarms were made", s.made)
	}
}

func TestLivingSwarmIsNotReplaced(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	s := &engines{initialize: make(chan struct{})}
	close(s.initialize)
	b.start(s.add("a", "swarm").with(false))
	b.awaitRoles("manager")
	far := (&engines{initialize: s.initialize}).add("b", "") // reaches no other engine
	b.start(far.with(true))
	wait.For(t, timeout, "a job to fail", func() bool {
		jobs := b.swarmJobs("b")
		return len(jobs) > 0 && strings.Contains(jobs[0].GetError(), "The swarm is alive: a can manage it")
	})
	if far.made != 0 || strings.Contains(b.swarmJobs("b")[0].GetError(), "-swarm-new") {
		t.Errorf("%d swarms were made; the job says %s", far.made, b.swarmJobs("b")[0].GetError())
	}
}

func TestLostMachineIsRemoved(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	s := &engines{initialize: make(chan struct{})}
	close(s.initialize)
	b.start(s.add("a", "swarm").with(false))
	b.awaitRoles("manager")
	lost := s.add("b", "swarm")
	remove := func(host string) string {
		t.Helper()
		job := b.submit(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_SWARM, LostMachine: host, Target: &jobpb.Target{RunnerId: b.Store.Read().Runners()[0].GetId()}})
		wait.For(t, timeout, "the job to end", func() bool { return b.Store.Read().Job(job).GetEndedAt() != nil })
		return b.Store.Read().Job(job).GetError()
	}
	if got := remove("b"); !strings.Contains(got, "b is not down") {
		t.Errorf("removed a machine that is up: %q", got)
	}
	if got := remove("c"); !strings.Contains(got, `no machine "c"`) {
		t.Errorf("removed a machine that does not exist: %q", got)
	}
	s.mu.Lock()
	lost.down = true
	s.mu.Unlock()
	if got := remove("b"); got != "" || lost.swarm != "" {
		t.Errorf("the machine is still in %q: %s", lost.swarm, got)
	}
}

func TestARefusedJobAboutTheSwarmIsSubmittedAgainSoon(t *testing.T) {
	t.Parallel()
	b := newFixture(t, 15*time.Second, 1)
	var hasRefused atomic.Bool
	b.OnApply(func(command *commandpb.Command) error {
		if command.GetJobSubmit() != nil && !hasRefused.Swap(true) {
			return errs.New(errs.PermissionDenied, "the runner is not recorded yet")
		}
		return nil
	})

	b.startManagers("a") // Its next regular look is in an hour.
	if !hasRefused.Load() {
		t.Error("no job was refused, want the first one")
	}
}
