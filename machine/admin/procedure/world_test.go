package procedure

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/machine/admin/lifecycle"
	"waypoint/machine/admin/setup"
	"waypoint/test/must"
)

const (
	oldRelease = "0.3.0"
	newRelease = "0.3.1"
	clusterID  = "cluster"

	manager = runnerpb.SwarmRole_SWARM_ROLE_MANAGER
	worker  = runnerpb.SwarmRole_SWARM_ROLE_WORKER
)

// box is a simulated machine, with what the cluster records about it.
type box struct {
	name, id                string
	on, serverUp, runnerUp  bool
	listed, member, inSwarm bool // The cluster's state, Raft and the swarm have the machine.
	role                    runnerpb.SwarmRole
	drain                   *machinepb.Drain

	running, installed, previous string // releases
	staged, lacksBuildx, guarded bool
	keptAt, boots                int
	files                        map[string]string
}

// world simulates a cluster and its machines. It fails the test as soon as a step endangers data or a running service.
type world struct {
	t    *testing.T
	home string

	mu        sync.Mutex
	boxes     []*box
	labels    []*machinepb.Labels
	revoked   []string
	saved     []string // the addresses of the user's context
	noSwarm   bool
	aptFails  bool
	leader    string
	flaw      string // of the new release
	snapshots int

	// The app of the plain volume writes once in each step, as long as it runs.
	volume           *box
	missing          bool
	writes, backedUp int
	writer           *box   // of the volume with copies
	database         []*box // its members
	isRedeployed     bool

	steps     []string
	counts    map[string]int
	fault     fault
	interrupt context.CancelFunc

	runnersReturnAt time.Time // A recovered server knows no runners until they connect again.
}

// fault says what happens to one step.
type fault struct{ step, kind string }

const (
	fails       = "fails"
	losesAnswer = "loses its answer"
	isLast      = "is followed by Ctrl-C"
)

// newWorld returns the servers a, b and c, and the worker d. The machine c has the volumes and a label.
func newWorld(t *testing.T, home string) *world {
	w := &world{t: t, home: home, leader: "a", counts: map[string]int{}, saved: []string{"a:9701", "b:9701", "c:9701"}}
	var known []setup.Known
	for _, name := range []string{"a", "b", "c", "d"} {
		w.buy(name).join(name != "d")
		known = append(known, setup.Known{Name: name, SSH: name})
	}
	w.volume, w.writer, w.database = w.box("c"), w.box("c"), slices.Clone(w.boxes[:3])
	w.labels = []*machinepb.Labels{{Machine: "c", Values: map[string]string{"disk": "ssd"}}}
	w.remember(known)
	return w
}

func (w *world) remember(known []setup.Known) {
	dir := filepath.Join(w.home, "waypoint", "clusters", clusterID)
	data, err := json.Marshal(known)
	must.NoError(w.t, err)
	must.NoError(w.t, os.MkdirAll(dir, 0o700))
	must.NoError(w.t, os.WriteFile(filepath.Join(dir, "machines.json"), data, 0o600))
}

func (w *world) remembered() []setup.Known {
	local, err := setup.OpenLocal(w.getenv)
	must.NoError(w.t, err)
	known, err := local.Machines(clusterID)
	must.NoError(w.t, err)
	return known
}

func (w *world) getenv(string) string { return w.home }

// buy adds an empty machine. It takes over the address of an older machine with its name.
func (w *world) buy(name string) *box {
	b := &box{name: name, id: fmt.Sprint(name, len(w.boxes)), on: true, files: map[string]string{}}
	w.boxes = append(w.boxes, b)
	return b
}

func (b *box) join(asServer bool) {
	b.listed, b.runnerUp, b.inSwarm, b.role = true, true, true, worker
	b.running, b.installed = oldRelease, oldRelease
	if asServer {
		b.member, b.serverUp, b.role = true, true, manager
	}
}

func (w *world) switchOff(names ...string) {
	for _, name := range names {
		b := w.box(name)
		b.on, b.serverUp, b.runnerUp = false, false, false
	}
}

func (w *world) where(match func(*box) bool) []*box {
	return slices.DeleteFunc(slices.Clone(w.boxes), func(b *box) bool { return !match(b) })
}

// box returns the machine that the cluster lists under a name, or one that is nowhere.
func (w *world) box(name string) *box {
	return append(w.where(func(b *box) bool { return b.listed && b.name == name }), &box{})[0]
}

func (w *world) forbid(happens bool, what string) {
	if happens {
		w.t.Errorf("with the fault %q, step %s %s", w.fault, w.steps[len(w.steps)-1], what)
	}
}

// step takes one step, unless the fault prevents it. Steps are numbered by name, because some run concurrently.
func (w *world) step(ctx context.Context, name string, effect func() error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if w.volume.on && w.volume.drain.GetPhase() != machinepb.Drain_PHASE_DRAINED {
		w.writes++
	}
	w.counts[name]++
	name = fmt.Sprintf("%s #%d", name, w.counts[name])
	w.steps = append(w.steps, name)
	if w.fault == (fault{name, fails}) {
		return errs.New(errs.Unavailable, "no connection")
	}
	err := effect()
	switch w.fault {
	case fault{name, losesAnswer}:
		return errs.New(errs.OutcomeUnknown, "no answer")
	case fault{name, isLast}:
		w.interrupt()
	}
	return err
}

// describe returns all that must be the same at the end of a procedure, however often it was begun.
func (w *world) describe(result *Result) string {
	var text strings.Builder
	list := func(title string, match func(*box) bool) {
		var ids []string
		for _, b := range w.where(match) {
			ids = append(ids, b.id)
		}
		fmt.Fprintln(&text, title, ids)
	}
	list("machines", func(b *box) bool { return b.listed })
	list("servers", func(b *box) bool { return b.member })
	list("running", func(b *box) bool { return b.serverUp || b.runnerUp })
	list("swarm", func(b *box) bool { return b.inSwarm })
	list("managers", func(b *box) bool { return b.inSwarm && b.role == manager })
	list("drained", func(b *box) bool { return b.listed && b.drain != nil })
	list("upgraded", func(b *box) bool { return b.running == newRelease && b.previous == oldRelease })
	list("old", func(b *box) bool { return b.running == oldRelease && b.installed == oldRelease })
	list("guarded", func(b *box) bool { return b.guarded })
	list("without buildx", func(b *box) bool { return b.lacksBuildx })
	list("markers", func(b *box) bool { return len(b.files) > 0 })
	list("labeled", func(b *box) bool { return b.listed && machinepb.LabelsOf(w.labels, b.name) != nil })
	list("volume", func(b *box) bool { return b == w.volume })
	list("writer", func(b *box) bool { return b == w.writer })
	list("database", func(b *box) bool { return slices.Contains(w.database, b) })
	fmt.Fprintln(&text, "context", w.saved, "remembered", w.remembered(), "redeployed", w.isRedeployed)
	for _, todo := range result.Todos {
		fmt.Fprintln(&text, "todo", todo.Commands)
	}
	return text.String()
}

// scenario is a procedure in a certain world.
type scenario struct {
	arrange  func(*world)
	run      func(context.Context, *Session, *world) (*Result, error)
	question string   // The user agrees only to questions that match this pattern.
	want     []string // parts of the description of the end
}

func (sc scenario) attempt(w *world, f fault) (*Result, error) {
	ctx, cancel := context.WithCancel(w.t.Context())
	defer cancel()
	w.fault, w.interrupt = f, cancel
	s := &Session{Cluster: w, Dial: w.dial, Progress: func(_, _ string) {}, Getenv: w.getenv, Now: time.Now, Visit: w.visit}
	s.Confirm = func(_ context.Context, _ lifecycle.Summary, question string) error {
		if !regexp.MustCompile(sc.question).MatchString(question) {
			return errs.New(errs.Canceled, "the user declines: %s", question)
		}
		return nil
	}
	defer s.Close(ctx)
	return sc.run(ctx, s, w)
}

// check runs the procedure undisturbed, and then with each fault in each of its steps, followed by a repetition.
func (sc scenario) check(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		begin := func() *world {
			w := newWorld(t, home)
			sc.arrange(w)
			return w
		}
		undisturbed := begin()
		result, err := sc.attempt(undisturbed, fault{})
		must.NoError(t, err)
		want := undisturbed.describe(result)
		for _, part := range append(sc.want, "drained []", "markers []", "guarded []") {
			if !strings.Contains(want, part) {
				t.Fatalf("%q is not in the end:\n%s", part, want)
			}
		}
		faults := faultsOf(undisturbed.steps)
		for _, f := range faults {
			w := begin()
			first, _ := sc.attempt(w, f)
			if !slices.Contains(w.steps, f.step) {
				t.Fatalf("step %s was not reached", f.step)
			}
			// The numbers of the steps go on, so the fault does not strike again.
			result, err := sc.attempt(w, f)
			if first != nil && errs.Is(err, errs.Conflict) {
				// A finished recovery refuses to run again. Its first run may not have learned that its markers are gone.
				result, err = first, nil
				isCleanup := func(todo *lifecycle.Todo) bool { return strings.HasSuffix(todo.Commands[0], recoveryFile) }
				result.Todos = slices.DeleteFunc(result.Todos, isCleanup)
			}
			if err != nil {
				t.Fatalf("if %s %s, the repetition fails: %v", f.step, f.kind, err)
			}
			if got := w.describe(result); got != want {
				t.Fatalf("if %s %s, the repetition ends with\n%s\ninstead of\n%s", f.step, f.kind, got, want)
			}
		}
		t.Logf("%d faults in %d steps", len(faults), len(undisturbed.steps))
	})
}

func faultsOf(steps []string) (faults []fault) {
	onlyReads := regexp.MustCompile(`\.(List|Get|Members|Status|Check|Components)|inspect|dial`)

	// A wait repeats the same few reads each second, so the first ones after a change stand for the rest.
	const maxReads = 12
	reads := 0
	for _, step := range steps {
		if !onlyReads.MatchString(step) {
			faults = append(faults, fault{step, fails}, fault{step, losesAnswer}, fault{step, isLast})
			reads = 0
		} else if reads++; reads <= maxReads {
			faults = append(faults, fault{step, fails})
		}
	}
	return faults
}
