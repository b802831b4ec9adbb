//go:build linux

package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"waypoint/test/faults/load"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/trials"
)

// options describe a run. The same options repeat it, as far as real processes
// allow.
type options struct {
	seed     uint64
	nodes    int
	duration time.Duration
	faults   []fault
	chosen   string // how the faults were asked for; empty: all
	quick    bool   // a run of "make ci"
}

// repeat is the command that repeats a run.
func (o options) repeat() string {
	command := ""
	if tags := os.Getenv("FAULTS_TAGS"); tags != "" {
		command = "FAULTS_TAGS=" + tags + " "
	}
	command += fmt.Sprintf("make faults SEED=%d NODES=%d DURATION=%s", o.seed, o.nodes, o.duration)
	if o.chosen != "" {
		command += " FAULTS=" + strconv.Quote(o.chosen)
	}
	return command
}

// allFaults are the faults that a run chooses from.
func allFaults() []fault {
	return slices.Concat(processFaults(), networkFaults(), diskFaults(), clockFaults(), replacements(), disasters(), upgrades())
}

// quickFaults are those that a short run has time for.
func quickFaults() []fault {
	return slices.DeleteFunc(allFaults(), func(f fault) bool { return f.slow })
}

// workloads returns everything that uses the cluster during a run.
func workloads(w *testbed, o options) []load.Workload {
	apps := load.NewApps(w.cluster)
	registers, snapshots, exec := load.NewRegisters(w.cluster), load.NewSnapshots(w.cluster), load.NewExec(apps)
	registers.Seed, snapshots.Seed, exec.Seed = o.seed, o.seed, o.seed

	// In a large state, each new variable makes the servers add up the sizes of its project's others. With 20,000 names,
	// a node that joins would need minutes for the log.
	set := load.NewSet(w.cluster)
	if !o.quick {
		set.Rate = 2
	}
	return []load.Workload{registers, snapshots, set, load.NewJobs(w.cluster), apps, load.NewLogs(apps), exec}
}

// quick is the list of faults that a short run has time for.
const quick = "quick"

// TestShortRun injects each fault that is not slow into three nodes.
func TestShortRun(t *testing.T) {
	t.Parallel()
	disturb(t, options{seed: trials.Seed(t), nodes: 3, duration: 20 * time.Second, faults: quickFaults(), chosen: quick, quick: true})
}

// disturb does one run with all workloads and the nemesis.
func disturb(t *testing.T, o options) {
	t.Helper()
	t.Logf("seed %d; %q repeats this run", o.seed, o.repeat())
	run := scenario{seed: o.seed, nodes: o.nodes, limit: o.duration + 20*time.Minute, repeat: o.repeat()}
	run.workloads = func(w *testbed) []load.Workload { return workloads(w, o) }
	run.disturb = func(ctx context.Context, w *testbed) (err error) {
		users, err := startService(ctx, w)
		defer func() { err = errors.Join(err, users.stop(ctx)) }()
		if err != nil {
			return fmt.Errorf("deploy the site of the users: %w", err)
		}

		n := &nemesis{testbed: w, service: users, seed: o.seed, plan: newPlan(o.seed, o.faults, !o.quick), hold: 6 * time.Second, quiet: time.Second}
		if o.quick {
			n.hold, n.quiet = 2*time.Second, 300*time.Millisecond
			n.judged = []string{"stop", "isolated leader", "bridge partition"} // Their victims run, but cannot help.
		}
		harness.Pause(ctx, n.quiet)
		return n.run(ctx, o.duration)
	}
	run.run(t)
}

// scenario is a cluster that is disturbed under load.
type scenario struct {
	seed      uint64
	nodes     int
	limit     time.Duration
	repeat    string // the command that repeats it
	workloads func(w *testbed) []load.Workload
	disturb   func(ctx context.Context, w *testbed) error
}

// run runs the scenario. If it fails, it logs what the nodes logged last.
func (s *scenario) run(t *testing.T) {
	t.Helper()
	w, err := newTestbed(s.seed, s.nodes, t.Logf)
	must.NoError(t, err)
	failed := s.runIn(t.Context(), w)
	if err := w.close(); err != nil {
		failed = errors.Join(failed, fmt.Errorf("stop the cluster: %w", err))
	}
	if failed == nil {
		failed = os.RemoveAll(w.dir)
	}
	if failed == nil {
		return
	}
	for _, n := range w.cluster.Nodes {
		t.Logf("the last lines of %s:\n%s", n.Name, n.LastLog(20))
	}
	t.Logf("seed %d. All logs, the histories and the timeline are kept in %s\nRepeat it with: %s", s.seed, w.dir, s.repeat)
	t.Error(failed)
}

// runIn starts the cluster, disturbs it under load, and verifies the histories.
func (s *scenario) runIn(ctx context.Context, w *testbed) error {
	ctx, cancel := context.WithTimeout(ctx, s.limit)
	defer cancel()
	if err := w.start(ctx); err != nil {
		return err
	}
	used := s.workloads(w)
	for _, u := range used {
		if err := u.Prepare(ctx); err != nil {
			return fmt.Errorf("prepare %s: %w", u.Name(), err)
		}
	}
	failed := s.underLoad(ctx, w, used)
	failed = errors.Join(failed, w.check(ctx, used, failed != nil))
	return errors.Join(failed, w.agree(ctx), w.crashes())
}

// underLoad disturbs the cluster while the workloads run.
func (s *scenario) underLoad(ctx context.Context, w *testbed, used []load.Workload) error {
	working, stop := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	failed := make([]error, len(used))
	for i, u := range used {
		tasks.Go(func() {
			if err := u.Run(working); err != nil {
				failed[i] = fmt.Errorf("run %s: %w", u.Name(), err)
			}
		})
	}
	err := s.disturb(ctx, w)
	stop()
	tasks.Wait()
	return errors.Join(append(failed, err)...)
}

// check prints each workload's verdict, and keeps the history of those that found
// a violation, or all histories if something else has failed.
func (w *testbed) check(ctx context.Context, used []load.Workload, keep bool) error {
	var failed []error
	for _, u := range used {
		v := u.Check(ctx)
		w.timeline.note("%s", v)
		if err := v.Err(); err != nil {
			failed, keep = append(failed, err), true
		}
		if !keep {
			continue
		}
		files, err := v.Save(w.dir)
		failed = append(failed, err)
		w.timeline.note("the history of %s: %s", u.Name(), strings.Join(files, " "))
	}
	return errors.Join(failed...)
}
