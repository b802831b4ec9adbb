package local

import (
	"context"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

func TestScale(t *testing.T) {
	b := newFixture(t)
	b.deploy(b.request("d1", 2, nil))
	before := b.record("d1").Processes
	for _, n := range []int{4, 1} {
		err := b.platform.Scale(context.Background(), &plugin.ScaleRequest{Deployment: b.deployment("d1"), Instances: n, Output: &b.output})
		must.NoError(t, err)
		now := b.record("d1").Processes
		if len(now) != n || slices.ContainsFunc(now, func(p process) bool { return !p.alive() }) {
			t.Errorf("%d instances: processes are %v", n, now)
		}
		if now[0] != before[0] {
			t.Error("an instance was replaced")
		}
	}
	if before[1].alive() {
		t.Error("an instance is left")
	}
}

// lost returns the deployments that lack instances.
func (b *fixture) lost() []string {
	b.Helper()
	ids, err := b.platform.Lost()
	must.NoError(b, err)
	return ids
}

func (b *fixture) restore(id string) {
	b.Helper()
	err := b.platform.Restore(context.Background(), &plugin.RestoreRequest{
		Deployment: b.deployment(id), ServerAddrs: []string{"c:1"}, Output: &b.output,
	})
	must.NoError(b, err)
}

func TestRestoreStartsKilledInstances(t *testing.T) {
	b := newFixture(t)
	b.deploy(b.request("d1", 2, nil))
	b.deploy(b.request("d2", 1, func(d *Body) { d.Restart = "never" }))
	if lost := b.lost(); len(lost) > 0 {
		t.Errorf("lost %v", lost)
	}
	before := b.record("d1").Processes
	for _, p := range []process{before[1], b.record("d2").Processes[0]} {
		must.NoError(t, syscall.Kill(p.PID, syscall.SIGKILL))
		wait.For(t, 20*time.Second, "the instance to end", func() bool { return !p.alive() })
	}
	if lost := b.lost(); !slices.Equal(lost, []string{"d1"}) {
		t.Errorf("lost %v", lost)
	}
	b.restore("d1")
	after := b.record("d1").Processes
	if after[0] != before[0] || after[1] == before[1] || !after[1].alive() {
		t.Errorf("processes were %v and are %v", before, after)
	}
	if lost := b.lost(); len(lost) > 0 {
		t.Errorf("lost %v", lost)
	}
}

func TestSuspendedInstancesStayStoppedUntilTheyAreRestored(t *testing.T) {
	b := newFixture(t)
	b.deploy(b.request("d1", 2, nil))
	now := b.record("d1").Boot
	lostAfter := func(boot string) []string {
		t.Helper()
		rec := b.record("d1")
		rec.Boot = boot
		must.NoError(t, rec.save(b.platform.dir("d1")))
		return b.lost()
	}
	for range 2 {
		must.NoError(t, b.platform.Suspend(t.Context(), &plugin.SuspendRequest{Deployment: b.deployment("d1"), Output: &b.output}))
	}
	if procs := b.record("d1").Processes; slices.ContainsFunc(procs, process.alive) {
		t.Errorf("processes are %v", procs)
	}
	if lost := append(lostAfter(now), lostAfter("earlier")...); len(lost) > 0 {
		t.Errorf("while they are suspended, lost are %v", lost)
	}
	b.restore("d1")
	if procs := b.record("d1").Processes; !procs[0].alive() || !procs[1].alive() {
		t.Errorf("processes are %v", procs)
	}
	if lost := lostAfter("earlier"); !slices.Equal(lost, []string{"d1"}) {
		t.Errorf("after another reboot, lost are %v", lost)
	}
	lostAfter(now) // so that the processes are stopped
}

func TestRestoreAfterReboot(t *testing.T) {
	b := newFixture(t)
	b.deploy(b.request("d1", 1, func(d *Body) { d.Restart = "never" }))
	rec := b.record("d1")
	before := rec.Processes[0]
	t.Cleanup(func() { _ = syscall.Kill(before.PID, syscall.SIGKILL) })
	rec.Boot = "earlier"
	must.NoError(t, rec.save(b.platform.dir("d1")))
	if lost := b.lost(); !slices.Equal(lost, []string{"d1"}) {
		t.Errorf("lost %v", lost)
	}
	b.restore("d1")
	if now := b.record("d1").Processes[0]; now == before || !now.alive() {
		t.Errorf("the process was %v and is %v", before, now)
	}
	if !before.alive() {
		t.Error("a process that has reused the pid was stopped")
	}
}

func TestStatusTellsHowInstancesEnded(t *testing.T) {
	b := newFixture(t)
	b.write("app", "#!/bin/sh\necho cannot work >&2\nexit 3\n")
	b.deploy(b.request("d1", 1, nil))
	var status []plugin.InstanceStatus
	wait.For(t, 20*time.Second, "the instance to end", func() bool {
		var err error
		d := b.deployment("d1")
		if status, err = b.platform.Status(context.Background(), &d); err != nil {
			t.Fatal(err)
		}
		return status[0].State == plugin.InstanceFailed
	})
	if s := status[0]; s.Name != "1" || s.Reason != "exited with code 3" || s.Output != "entrypoint of d1 at a:1,b:1\ncannot work\n" {
		t.Errorf("status is %+v", s)
	}
}

func TestStopSignal(t *testing.T) {
	b := newFixture(t)
	b.write("app", "#!/bin/sh\ntrap 'echo quit >\"$DIR/got\"; exit 0' QUIT\ntrap 'echo term >\"$DIR/got\"; exit 0' TERM\necho >\"$DIR/ready\"\nwhile :; do sleep 0.05; done\n")
	b.deploy(b.request("d1", 1, func(d *Body) { d.StopSignal = "SIGQUIT" }))
	b.read(filepath.Join(b.dir, "ready"))
	b.destroy("d1")
	if got := b.read(filepath.Join(b.dir, "got")); got != "quit" {
		t.Errorf("the command got %q", got)
	}
	if _, err := b.platform.Deploy(t.Context(), b.request("d2", 1, func(d *Body) { d.StopSignal = "NOW" })); !errs.Is(err, errs.Invalid) {
		t.Errorf("an unknown signal: %v", err)
	}
}
