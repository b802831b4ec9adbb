package local

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

// body is a fake body of the project file.
type body func(objects map[string]map[string]string) Body

func (b body) Decode(target any, objects map[string]map[string]string) error {
	*target.(*Body) = b(objects)
	return nil
}

// fixture is a platform with an artifact and a fake entrypoint.
type fixture struct {
	*testing.T
	platform *Platform
	dir      string
	output   bytes.Buffer
}

const entrypoint = `#!/bin/sh
echo "entrypoint of $WAYPOINT_DEPLOYMENT_ID at $WAYPOINT_SERVER_ADDR"
exec "$@"
`

func newFixture(t *testing.T) *fixture {
	t.Helper()
	b := &fixture{T: t, dir: t.TempDir()}
	b.platform = New(Config{StateDir: filepath.Join(b.dir, "state"), Poll: 10 * time.Millisecond, Grace: 5 * time.Second})
	b.write("entrypoint", entrypoint)
	b.write("app", "#!/bin/sh\ntrap 'exit 0' TERM\nwhile :; do sleep 0.05; done\n")
	t.Cleanup(func() {
		paths, _ := filepath.Glob(filepath.Join(b.dir, "state", "*"))
		for _, path := range paths {
			b.destroy(filepath.Base(path))
		}
	})
	return b
}

func (b *fixture) write(name, text string) {
	b.Helper()
	must.NoError(b, os.WriteFile(filepath.Join(b.dir, name), []byte(text), 0o700))
}

func (b *fixture) request(id string, instances int, change func(*Body)) *plugin.DeployRequest {
	return &plugin.DeployRequest{
		App: plugin.App{Project: "shop", Name: "web", Workspace: "default", Dir: b.dir},
		Body: body(func(map[string]map[string]string) Body {
			d := Body{Instances: &instances, Env: map[string]string{"DIR": b.dir}}
			if change != nil {
				change(&d)
			}
			return d
		}),
		Artifact:   &plugin.Artifact{Values: map[string]string{"path": filepath.Join(b.dir, "app")}},
		ID:         id,
		Entrypoint: plugin.Entrypoint{Binary: b.entrypoint, ServerAddrs: []string{"a:1", "b:1"}},
		Output:     &b.output,
	}
}

func (b *fixture) entrypoint(string, string) (string, error) {
	return filepath.Join(b.dir, "entrypoint"), nil
}

func (b *fixture) deploy(req *plugin.DeployRequest) {
	b.Helper()
	if _, err := b.platform.Deploy(context.Background(), req); err != nil {
		b.Fatal(err, b.output.String())
	}
}

// deployment is what the cluster knows of a deployment.
func (b *fixture) deployment(id string) plugin.Deployment {
	b.Helper()
	plan, err := b.platform.Plan(context.Background(), b.request("", 1, nil))
	must.NoError(b, err)
	return plugin.Deployment{ID: id, Sequence: 1, Data: plan.Data}
}

func (b *fixture) record(id string) *record {
	b.Helper()
	rec, err := loadRecord(b.platform.dir(id))
	must.NoError(b, err)
	return rec
}

func (b *fixture) destroy(id string) {
	b.Helper()
	err := b.platform.Destroy(context.Background(), &plugin.DestroyRequest{Deployment: b.deployment(id), Output: &b.output})
	if err != nil {
		b.Error(err)
	}
}

// read waits until a process has written a line to a file, and returns it.
func (b *fixture) read(path string) string {
	b.Helper()
	var line string
	wait.For(b.T, 20*time.Second, path, func() bool {
		text, err := os.ReadFile(path)
		var complete bool
		line, _, complete = strings.Cut(string(text), "\n")
		return err == nil && complete
	})
	return line
}

func TestDeployAndDestroy(t *testing.T) {
	b := newFixture(t)
	b.deploy(b.request("d1", 2, nil))
	other := New(Config{StateDir: t.TempDir()})
	err := other.Destroy(context.Background(), &plugin.DestroyRequest{Deployment: b.deployment("d1"), Output: &b.output})
	if !errs.Is(err, errs.Conflict) {
		t.Errorf("another user's runner: %v", err)
	}
	procs := b.record("d1").Processes
	if len(procs) != 2 || !procs[0].alive() || !procs[1].alive() {
		t.Fatalf("processes are %+v", procs)
	}
	if line := b.read(logPath(b.platform.dir("d1"), 1)); line != "entrypoint of d1 at a:1,b:1" {
		t.Errorf("log is %q", line)
	}
	// Another runner process only has the state directory.
	b.platform = New(b.platform.config)
	b.destroy("d1")
	if procs[0].alive() || procs[1].alive() {
		t.Error("an instance is still running")
	}
	if _, err := os.Stat(b.platform.dir("d1")); !os.IsNotExist(err) {
		t.Errorf("the directory still exists: %v", err)
	}
	b.destroy("d1")
}

func TestDestroyStopsOrphansOfKilledEntrypoint(t *testing.T) {
	b := newFixture(t)
	b.write("entrypoint", "#!/bin/sh\n\"$@\" &\nwait\n")
	// The command reports itself: before its exec is complete, it has no environment.
	b.write("app", "#!/bin/sh\necho $$ >\"$DIR/pid\"\nwhile :; do sleep 0.05; done\n")
	b.deploy(b.request("d1", 1, nil))
	pid, err := strconv.Atoi(b.read(filepath.Join(b.dir, "pid")))
	must.NoError(t, err)
	startedAt, err := startTime(pid)
	must.NoError(t, err)
	leader := b.record("d1").Processes[0]
	must.NoError(t, syscall.Kill(leader.PID, syscall.SIGKILL))
	wait.For(t, 20*time.Second, "the entrypoint to end", func() bool { return !leader.alive() })
	app := process{PID: pid, Start: startedAt}
	if !app.alive() {
		t.Fatal("the command has ended by itself")
	}
	b.destroy("d1")
	if app.alive() {
		t.Error("the command is still running")
	}
}

func TestDeployCopiesArtifact(t *testing.T) {
	b := newFixture(t)
	req := b.request("d1", 1, nil)
	var seen string
	inner := req.Body.(body)
	req.Body = body(func(objects map[string]map[string]string) Body {
		seen = objects["artifact"]["path"]
		return inner(objects)
	})
	b.deploy(req)
	b.write("app", "changed by the next build")
	if text, err := os.ReadFile(seen); err != nil || !strings.HasPrefix(string(text), "#!/bin/sh") {
		t.Errorf("the copy is %q, %v", text, err)
	}
}

func TestCanceledDeployStartsNothing(t *testing.T) {
	b := newFixture(t)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := b.platform.Deploy(ctx, b.request("d1", 1, nil)); !errs.Is(err, errs.Canceled) {
		t.Errorf("error is %v", err)
	}
	if procs := b.record("d1").Processes; len(procs) != 0 {
		t.Errorf("processes are %v", procs)
	}
}

func TestDestroyKillsSessionThatIgnoresSIGTERM(t *testing.T) {
	b := newFixture(t)
	b.platform.config.Grace = 200 * time.Millisecond
	b.write("app", "#!/bin/sh\ntrap '' TERM\nsleep 300 &\necho $! >\"$DIR/child\"\nwhile :; do sleep 0.05; done\n")
	b.deploy(b.request("d1", 1, nil))
	b.read(filepath.Join(b.dir, "child"))
	proc := b.record("d1").Processes[0]
	members := sessionMembers(proc.PID)
	if len(members) == 0 {
		t.Fatal("the session has no other members")
	}
	b.destroy("d1")
	if proc.alive() {
		t.Error("the instance is left")
	}
	wait.For(t, 20*time.Second, "the session to end", func() bool {
		for _, m := range members {
			if m.alive() {
				return false
			}
		}
		return true
	})
}

func TestDestroyIgnoresUnrelatedProcesses(t *testing.T) {
	b := newFixture(t)
	self, err := startTime(os.Getpid())
	must.NoError(t, err)
	boot, err := bootID()
	must.NoError(t, err)
	for name, rec := range map[string]*record{
		"another start time": {Boot: boot, Processes: []process{{PID: os.Getpid(), Start: self + 1}}},
		"another boot":       {Boot: "other", Processes: []process{{PID: os.Getpid(), Start: self}}},
	} {
		dir := b.platform.dir("d1")
		must.NoError(t, os.MkdirAll(dir, 0o700))
		must.NoError(t, rec.save(dir))
		b.destroy("d1")
		if b.output.Len() > 0 {
			t.Errorf("%s: %s", name, b.output.String())
		}
	}
}

func TestNoInstanceRunsUnrecorded(t *testing.T) {
	marker := filepath.Join(t.TempDir(), "ran")
	r, w, err := os.Pipe()
	must.NoError(t, err)
	proc, err := os.StartProcess("/bin/sh", []string{"sh", "-c", gate, "sh", "touch", marker},
		&os.ProcAttr{Files: []*os.File{r, nil, nil}, Sys: &syscall.SysProcAttr{Setsid: true}})
	must.NoError(t, err)
	r.Close()
	w.Close()
	if _, err := proc.Wait(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(marker); !os.IsNotExist(err) {
		t.Error("the instance has run")
	}
}

func TestInvalidBodies(t *testing.T) {
	b := newFixture(t)
	plan := func(req *plugin.DeployRequest) (*plugin.Plan, error) {
		return b.platform.Plan(context.Background(), req)
	}
	for name, change := range map[string]func(*Body){
		"no instance":     func(d *Body) { *d.Instances = 0 },
		"too many":        func(d *Body) { *d.Instances = maxInstances + 1 },
		"unknown log":     func(d *Body) { d.Log = "syslog" },
		"unknown restart": func(d *Body) { d.Restart = "sometimes" },
	} {
		if _, err := plan(b.request("", 1, change)); !errs.Is(err, errs.Invalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
	req := b.request("", 1, nil)
	req.Artifact = &plugin.Artifact{}
	if _, err := plan(req); !errs.Is(err, errs.Invalid) {
		t.Errorf("nothing to run: %v", err)
	}
	req = b.request("", 2, nil)
	req.Port = 8080
	if _, err := plan(req); !errs.Is(err, errs.Invalid) {
		t.Errorf("two instances on one port: %v", err)
	}
	made, err := plan(b.request("", 3, nil))
	if err != nil || made.Instances != 3 || !made.Entrypoint || !made.HostBound {
		t.Errorf("plan is %+v, %v", made, err)
	}
}

// TestStoppedInstancesAreNoZombies destroys a deployment with another Platform than the one that made it, as each job
// of a runner has its own.
func TestStoppedInstancesAreNoZombies(t *testing.T) {
	b := newFixture(t)
	b.deploy(b.request("d1", 1, nil))
	pid := b.record("d1").Processes[0].PID
	b.platform = New(b.platform.config)
	b.destroy("d1")
	wait.For(t, 30*time.Second, "the process to be reaped", func() bool { return syscall.Kill(pid, 0) == syscall.ESRCH })
}
