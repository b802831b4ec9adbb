package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"waypoint/internal/task"
	"waypoint/test/released"
)

const (
	project = "shop"
	app     = "web"
	// The user works in these workspaces.
	mainWorkspace  = "default"
	copyWorkspace  = "copy"
	trialWorkspace = "trial"
)

const (
	// A round takes the shortest time while something happens, and longer and longer while everybody waits.
	shortestRound = 500 * time.Millisecond
	longestRound  = 20 * time.Minute
	// maxRounds ends a run that never comes to rest.
	maxRounds = 20_000
)

// world is one run of the simulation.
type world struct {
	*cluster
	ctx       context.Context
	random    *rand.Rand
	questions *rand.Rand // for the oracle, which must not change the course of a run
	shape     shape
	machines  []*machine
	processes []*process
	leader    *leaderTerm // nil without a quorum
	storage   *storage
	sites     []*site
	faults    faults
	partition partition
	result    result
	isTraced  bool
	hasMoved  bool // something has happened in this round
}

// shape is the data that the project file asks for, and where its backups go.
type shape struct {
	volumes     []string
	hasDatabase bool
	hasBucket   bool // the cluster has one
	makesClones bool // its machines have release 0.6
}

// result is what a run has shown.
type result struct {
	violation string // the first one, or ""
	trace     []string
	reached   map[string]int // how often each operation has succeeded, and each fault has happened
}

// options say how closely a run is watched. They do not change its course.
type options struct {
	machines int // from 3 to 5
	isTraced bool
	hasTwin  bool
	// lastRelease is set for a cluster whose release is on probation. It must be able to read all that is written.
	lastRelease released.Reader
}

// simulate runs the simulation for a seed.
func simulate(ctx context.Context, seed uint64, o options) result {
	w := &world{
		cluster:   newCluster(o.hasTwin),
		ctx:       ctx,
		random:    rand.New(rand.NewPCG(seed, 0)),
		questions: rand.New(rand.NewPCG(seed, 1)),
		storage:   newStorage(),
		result:    result{reached: map[string]int{}},
		isTraced:  o.isTraced,
	}
	w.lastRelease = o.lastRelease
	w.shape = shape{volumes: []string{"files", "media"}[:1+w.random.IntN(2)], hasDatabase: w.chance(0.7)}
	w.shape.hasBucket = w.chance(0.75)
	w.shape.makesClones = seed%5 != 0
	opening := openingOf(seed)
	if opening != nil {
		w.shape.hasDatabase = true
		w.shape.hasBucket = true
	}
	w.tracef("the project has the volumes %v; a database: %t; a bucket: %t", w.shape.volumes, w.shape.hasDatabase, w.shape.hasBucket)
	for _, name := range strings.Split("abcde", "")[:o.machines] {
		w.machines = append(w.machines, newMachine(w, name))
	}
	main := spawn(w, "user", func(p *process) {
		err := try(func() {
			setUp(p)
			useAtRandom(p, opening)
			settle(p)
		})
		if err != nil {
			w.violate("%v", err)
		}
	})
	w.runUntilEndOf(main)
	return w.result
}

func (w *world) runUntilEndOf(main *process) {
	length := shortestRound
	for round := 0; !main.ended && w.result.violation == ""; round++ {
		if round == maxRounds {
			w.violate("the cluster is still busy after %d rounds: %v", maxRounds, unfinishedJobs(w))
		}
		w.hasMoved = false
		w.round()
		length = min(2*length, longestRound)
		if w.hasMoved {
			length = shortestRound
			injectFault(w)
			visit(w)
		}
		for _, s := range w.sites {
			s.past.record(s) // A visit is no step.
		}
		_ = task.Sleep(w.ctx, length) // It only moves the fake clock.
	}
	w.faults = faults{}
	for _, p := range w.processes {
		p.stop()
	}
}

// round lets all machines and processes take a few steps, in a random order.
func (w *world) round() {
	for _, m := range w.machines {
		m.followPower()
	}
	w.partition.follow(w)
	electLeader(w)
	renewLeases(w)
	w.processes = slices.DeleteFunc(w.processes, func(p *process) bool { return p.ended })
	for _, i := range w.random.Perm(len(w.machines) + len(w.processes)) {
		for range 1 + w.random.IntN(3) {
			if !w.hasQuorum() || w.result.violation != "" || !w.stepOf(i) {
				break
			}
			checkInvariants(w)
		}
	}
}

// hasQuorum reports whether commands can be applied. A cluster that is being set up needs no leader for that.
func (w *world) hasQuorum() bool { return w.leader != nil || w.term == 1 }

func (w *world) stepOf(actor int) bool {
	if actor < len(w.machines) {
		return w.machines[actor].step()
	}
	return w.processes[actor-len(w.machines)].step()
}

func (w *world) chance(probability float64) bool { return w.random.Float64() < probability }

// upTo returns a random duration.
func (w *world) upTo(limit time.Duration) time.Duration {
	return time.Duration(w.random.Int64N(int64(limit)))
}

func pick[T any](w *world, list ...T) T { return list[w.random.IntN(len(list))] }

// violate ends the run as a failure.
func (w *world) violate(format string, args ...any) {
	if w.result.violation == "" {
		w.result.violation = fmt.Sprintf(format, args...)
		w.tracef("VIOLATION: %s", w.result.violation)
	}
}

// reach counts something that must happen in some run.
func (w *world) reach(what string) { w.result.reached[what]++ }

// happen notes an event outside of the log, after which the invariants are checked again.
func (w *world) happen(format string, args ...any) {
	w.hasMoved = true
	w.version++
	w.tracef(format, args...)
}

func (w *world) tracef(format string, args ...any) {
	if w.isTraced {
		line := time.Now().UTC().Format("2d 15:04:05.0 ") + fmt.Sprintf(format, args...)
		w.result.trace = append(w.result.trace, line)
	}
}
