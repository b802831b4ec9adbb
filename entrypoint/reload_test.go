package entrypoint

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/internal/wait"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

func configFile(path, content string) *entrypointpb.ConfigFile {
	return &entrypointpb.ConfigFile{Name: "F", Path: path, Content: content}
}

// hasContent compares a file's content and permissions.
func hasContent(t *testing.T, path, content string, mode fs.FileMode) {
	t.Helper()
	got, err := os.ReadFile(path)
	if err != nil || string(got) != content {
		t.Errorf("%s holds %q (%v), want %q", path, got, err, content)
	}
	if info, err := os.Stat(path); err == nil && info.Mode() != mode {
		t.Errorf("%s has mode %v, want %v", path, info.Mode(), mode)
	}
}

// send changes a configuration, makes it the current one and sends it.
func (h *home) send(c *entrypointpb.Config, change func(*entrypointpb.Config)) *entrypointpb.Config {
	if change != nil {
		change(c)
		c.Hash = []byte(fmt.Sprint(c.GetVariables(), c.GetFiles(), c.GetReload()))
	}
	h.set(func() { h.config = c })
	h.broadcast(&entrypointpb.Down{Kind: &entrypointpb.Down_Config{Config: c}})
	return c
}

// waitRestartWanted waits until a restart is wanted for a configuration.
func (h *home) waitRestartWanted(c *entrypointpb.Config) {
	h.t.Helper()
	h.until("the request for a restart", func() bool { return bytes.Equal(h.child.GetRestartWanted(), c.GetHash()) })
}

// waitHandled waits until earlier messages were handled: it sends the configuration that
// the child has with another hash, and waits for that in the child's state.
func (h *home) waitHandled(has *entrypointpb.Config) {
	h.t.Helper()
	again := &entrypointpb.Config{
		Epoch: has.GetEpoch(), Index: h.config.GetIndex(), Hash: []byte(string(has.GetHash()) + " again"),
		Variables: has.GetVariables(), Files: has.GetFiles(), Reload: has.GetReload(), Restarts: has.GetRestarts(),
	}
	h.send(again, nil)
	h.until("an answer", func() bool { return bytes.Equal(h.child.GetConfigHash(), again.Hash) })
}

func TestRestartWaitsForAGrant(t *testing.T) {
	t.Parallel()
	h := homes(t, 1)[0]
	h.set(func() { h.config, h.holdGrants = config(1, "A", "1"), true })
	p := start(t, options{servers: []*home{h}}, "sh", "-c", runsUntilTerm)
	p.waitForStdout("A=1")
	h.until("the start", func() bool { return bytes.Equal(h.child.GetConfigHash(), config(1, "A", "1").Hash) })
	h.waitRestartWanted(h.send(config(2, "A", "2"), nil))
	h.broadcast(restartGrant(0)) // too late
	h.broadcast(restartGrant(2)) // too early
	h.waitHandled(config(3, "A", "1"))
	third := h.send(config(4, "A", "3"), nil)
	h.waitRestartWanted(third)
	if runs := p.runs(); len(runs) != 1 {
		t.Errorf("restarted without a grant: %q", runs)
	}
	// The newest configuration counts, though nobody knows yet that it is wanted.
	fourth := h.send(config(5, "A", "4"), nil)
	h.broadcast(restartGrant(1))
	p.waitForStdout("A=4")
	h.until("the report", func() bool {
		return h.child.GetStarts() == 2 && bytes.Equal(h.child.GetConfigHash(), fourth.Hash) && h.child.GetRestartWanted() == nil
	})
	h.broadcast(restartGrant(1)) // once more, after a change of home
	h.waitHandled(fourth)
	h.waitRestartWanted(h.send(config(6, "A", "5"), nil))
	if runs := p.runs(); len(runs) != 2 {
		t.Errorf("restarted twice for one grant: %q", runs)
	}
}

func TestUserCanRequestARestart(t *testing.T) {
	t.Parallel()
	h := homes(t, 1)[0]
	requested := func(index, restarts uint64) *entrypointpb.Config {
		c := config(index, "A", "1")
		c.Reload, c.Restarts, c.Hash = entrypointpb.Reload_RELOAD_NEXT_START, restarts, fmt.Appendf(nil, "%d restarts", restarts)
		return c
	}
	h.set(func() { h.config, h.holdGrants = requested(1, 3), true }) // of earlier processes
	p := start(t, options{servers: []*home{h}}, "sh", "-c", runsUntilTerm)
	p.waitForStdout("A=1")
	h.waitHandled(requested(2, 3))
	next := h.send(requested(4, 4), nil)
	h.waitRestartWanted(next)
	h.broadcast(restartGrant(1))
	h.until("the restart", func() bool {
		return h.child.GetStarts() == 2 && bytes.Equal(h.child.GetConfigHash(), next.Hash) && h.child.GetRestartWanted() == nil
	})
	h.waitHandled(next)
	wait.For(t, testTimeout, "the output of the second run", func() bool { return len(p.runs()) >= 2 })
	p.wantRuns(2)
}

func TestRestartRequestIsWithdrawn(t *testing.T) {
	t.Parallel()
	h := homes(t, 1)[0]
	h.set(func() { h.config, h.holdGrants = config(1, "A", "1"), true })
	p := start(t, options{servers: []*home{h}}, "sh", "-c", runsUntilTerm)
	p.waitForStdout("A=1")
	h.waitRestartWanted(h.send(config(2, "A", "2"), nil))
	back := config(3, "A", "1")
	back.Hash = []byte("another, for the reload policy differs")
	h.send(back, nil)
	h.until("the withdrawal of the request", func() bool {
		return h.child.GetRestartWanted() == nil && bytes.Equal(h.child.GetConfigHash(), back.Hash)
	})
	h.broadcast(restartGrant(1))
	h.waitHandled(back)
	h.waitRestartWanted(h.send(config(4, "A", "4"), nil))
	p.wantRuns(1)
}

func TestLateConfigurationWaitsForAGrant(t *testing.T) {
	t.Parallel()
	h := homes(t, 1)[0]
	h.set(func() { h.holdGrants = true })
	p := start(t, options{servers: []*home{h}, wait: time.Millisecond}, "sh", "-c", runsUntilTerm)
	p.waitForStdout("A= B=")
	h.until("the start", func() bool { return h.child.GetStarts() == 1 })
	h.set(func() {
		if h.child.GetConfigHash() != nil {
			t.Errorf("started with %q", h.child.GetConfigHash())
		}
	})
	h.waitRestartWanted(h.send(config(1, "A", "late"), nil))
	p.wantRuns(1)
	h.broadcast(restartGrant(1))
	p.waitForStdout("A=late")
}

func TestSameConfigurationOfANewEpochDoesNotRestart(t *testing.T) {
	t.Parallel()
	h := homes(t, 1)[0]
	h.set(func() { h.config = config(7, "A", "1") })
	p := start(t, options{servers: []*home{h}}, "sh", "-c", runsUntilTerm)
	p.waitForStdout("A=1")
	restored := config(1, "A", "1")
	restored.Epoch, restored.Hash = "01F", []byte("other")
	h.set(func() { h.config = restored; close(h.end); h.end = make(chan struct{}) })
	h.until("the configuration of the new epoch", func() bool { return bytes.Equal(h.child.GetConfigHash(), restored.Hash) })
	h.set(func() {
		for _, state := range h.states {
			if state.GetRestartWanted() != nil {
				t.Errorf("a restart was wanted: %v", state)
			}
		}
	})
	p.wantRuns(1)
}

// reader prints its file at the start and after each SIGHUP.
const reader = `trap "exit 0" TERM; trap 'echo "hup $(cat $F)"' HUP; echo "run A=$A $(cat $F)."; while :; do sleep 60 & wait $!; kill $! 2>/dev/null; done`

func TestSignalPolicyWritesFilesAndSignals(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "conf", "app")
	h := homes(t, 1)[0]
	const bySignal = entrypointpb.Reload_RELOAD_SIGNAL
	first := h.send(config(1, "A", "1"), withFile(path, "one", bySignal))
	p := start(t, options{servers: []*home{h}, env: []string{"F=" + path}}, "sh", "-c", reader)
	p.waitForStdout("run A=1 one.")
	second := h.send(config(2, "A", "1"), withFile(path, "two", bySignal))
	p.waitForStdout("hup two")
	h.until("the hash", func() bool { return bytes.Equal(h.child.GetConfigHash(), second.Hash) })
	h.send(config(3, "A", "1"), withFile(path, "two", bySignal)) // nothing changes
	h.send(config(4, "A", "4"), withFile(path, "four", bySignal))
	p.waitForStdout("hup four")
	h.set(func() {
		if h.child.GetStarts() != 1 || h.child.GetRestartWanted() != nil || bytes.Equal(h.child.GetConfigHash(), first.Hash) {
			t.Errorf("child is %v", h.child)
		}
	})
	// Its environment is still the old one, so it restarts with the other policy.
	h.send(config(5, "A", "4"), withFile(path, "four", entrypointpb.Reload_RELOAD_RESTART))
	p.waitForStdout("run A=4 four.")
	if got := strings.Count(p.out.String(), "hup two"); got != 1 {
		t.Errorf("signalled %d times for one change", got)
	}
}

func TestNextStartPolicyDoesNothingUntilThen(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "app")
	h := homes(t, 1)[0]
	h.set(func() { h.holdGrants = true })
	first := h.send(config(1), withFile(path, "one", entrypointpb.Reload_RELOAD_NEXT_START))
	p := start(t, options{servers: []*home{h}, env: []string{"F=" + path}}, "sh", "-c", reader)
	p.waitForStdout("one.")
	h.until("the start", func() bool { return h.child.GetConfigHash() != nil })
	h.send(config(2), withFile(path, "two", entrypointpb.Reload_RELOAD_NEXT_START))
	h.waitRestartWanted(h.send(config(3), withFile(path, "three", entrypointpb.Reload_RELOAD_RESTART)))
	hasContent(t, path, "one", 0o600) // not before the grant either
	h.set(func() {
		for _, state := range h.states[:len(h.states)-1] {
			if state.GetRestartWanted() != nil {
				t.Errorf("a restart was wanted: %v", state)
			}
		}
	})
	h.send(config(4), withFile(path, "four", entrypointpb.Reload_RELOAD_NEXT_START))
	h.until("the withdrawal of the request", func() bool { return h.child.GetRestartWanted() == nil })
	h.broadcast(restartGrant(1))
	h.waitHandled(first)
	h.waitRestartWanted(h.send(config(5), withFile(path, "five", entrypointpb.Reload_RELOAD_RESTART)))
	h.broadcast(restartGrant(1))
	p.waitForStdout("run A= five.")
	if strings.Contains(p.out.String(), "four") {
		t.Errorf("restarted without a request: %s", p.out.String())
	}
}

func TestFilesAreRemovedWithTheirVariables(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	h := homes(t, 1)[0]
	h.send(config(1, "A", "1"), func(c *entrypointpb.Config) {
		c.Files = []*entrypointpb.ConfigFile{configFile(dir+"/a/b", "x")}
	})
	p := start(t, options{servers: []*home{h}}, "sh", "-c", runsUntilTerm)
	p.waitForStdout("A=1")
	hasContent(t, dir+"/a/b", "x", 0o600)
	h.send(config(2, "A", "2"), nil)
	p.waitForStdout("A=2")
	if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestFileErrorIsLoggedOnce(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	plain := filepath.Join(dir, "plain")
	must.NoError(t, os.WriteFile(plain, nil, 0o600))
	must.NoError(t, os.Mkdir(dir+"/folder", 0o700)) // the failure names a temporary file
	h := homes(t, 1)[0]
	files := func(c *entrypointpb.Config) {
		c.Files = []*entrypointpb.ConfigFile{configFile(dir+"/good", "x"), configFile(plain+"/bad", "x"), configFile(dir+"/folder", "x")}
	}
	h.send(config(1, "A", "1"), files)
	p := start(t, options{servers: []*home{h}}, "sh", "-c", runsUntilTerm)
	p.waitForStdout("A=1")
	hasContent(t, dir+"/good", "x", 0o600)
	h.send(config(2, "A", "2"), files)
	p.waitForStdout("A=2")
	p.waitForStderr(plain)
	p.waitForStderr("/folder")
	if got := strings.Count(p.err.String(), "configuration file"); got != 2 {
		t.Errorf("logged %d times: %s", got, p.err.String())
	}
}

func TestRequiredConfigurationIsWaitedFor(t *testing.T) {
	t.Parallel()
	h := homes(t, 1)[0]
	required := []string{EnvRequireConfig + "=true"}
	p := start(t, options{servers: []*home{h}, wait: time.Millisecond, env: required}, "sh", "-c", runsUntilTerm)
	p.waitForStderr("waiting for the configuration")
	h.until("the attach", func() bool { return len(h.attached) == 1 })
	if p.out.String() != "" {
		t.Errorf("started: %s", p.out.String())
	}
	h.configure(1, "A", "1")
	p.waitForStdout("A=1")
	if runs := p.runs(); len(runs) != 1 || strings.Count(p.err.String(), "waiting for the configuration") != 1 {
		t.Errorf("%q %s", runs, p.err.String())
	}
}

func TestSignalsEndTheWaitForARequiredConfiguration(t *testing.T) {
	t.Parallel()
	closed := listen(t).Addr().String() // takes connections and says nothing
	pin := testcert.NewCA(t).Pin()
	for name, tt := range map[string]struct {
		o    options
		says string
	}{
		"no answer":  {options{addrs: []string{closed}, ca: pin, wait: time.Millisecond}, "waiting for the configuration"},
		"no servers": {options{}, "there is no connection to a cluster"},
		"no token":   {options{addrs: []string{closed}, ca: pin, token: "-"}, "there is no connection to a cluster"},
	} {
		for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
			t.Run(name+" "+sig.String(), func(t *testing.T) {
				t.Parallel()
				o := tt.o
				o.env = []string{EnvRequireConfig + "=1"}
				p := start(t, o, "echo", "started")
				p.waitForStderr(tt.says)
				p.signal(sig)
				if got := p.code(); got != 128+int(sig) || p.out.String() != "" {
					t.Errorf("exit status %d, output %q", got, p.out.String())
				}
			})
		}
	}
}

func TestRequiredFilesAreWaitedFor(t *testing.T) {
	t.Parallel()
	plain := filepath.Join(t.TempDir(), "plain")
	must.NoError(t, os.WriteFile(plain, nil, 0o600))
	h := homes(t, 1)[0]
	h.send(config(1, "A", "1"), func(c *entrypointpb.Config) {
		c.Files = []*entrypointpb.ConfigFile{configFile(plain+"/bad", "x")}
	})
	p := start(t, options{servers: []*home{h}, env: []string{EnvRequireConfig + "=1"}}, "sh", "-c", runsUntilTerm)
	p.waitForStderr("not starting the command without its configuration files")
	if p.out.String() != "" {
		t.Errorf("started: %s", p.out.String())
	}
	must.NoError(t, os.Remove(plain)) // now it can be written
	p.waitForStdout("A=1")
	hasContent(t, plain+"/bad", "x", 0o600)
	h.send(config(2, "A", "2"), func(c *entrypointpb.Config) {
		c.Files = []*entrypointpb.ConfigFile{configFile(plain+"/bad/worse", "x"), configFile("/proc/waypoint/x", "x")}
	})
	p.waitForStderr("using the previous one")
	wait.For(t, testTimeout, "the restart", func() bool { return strings.Count(p.out.String(), "A=1") == 2 })
	hasContent(t, plain+"/bad", "x", 0o600)
}

func TestDisabledEntrypointIsAPlainInit(t *testing.T) {
	t.Parallel()
	h := homes(t, 1)[0]
	path := filepath.Join(t.TempDir(), "out")
	out, err := os.Create(path)
	must.NoError(t, err)
	defer out.Close()
	env := []string{EnvDisable + "=1", EnvRequireConfig + "=1"}
	p := start(t, options{servers: []*home{h}, env: env, stdout: out}, "sh", "-c", "readlink /proc/self/fd/1; env; exit 3")
	p.wantExit(3)
	got, err := os.ReadFile(path)
	must.NoError(t, err)
	if !strings.HasPrefix(string(got), path+"\n") || strings.Contains(string(got), "WAYPOINT_") {
		t.Errorf("%s", got)
	}
	h.set(func() {
		if h.tries != 0 {
			t.Errorf("it attached %d times", h.tries)
		}
	})
}

func TestRestartUsesTheStopSignal(t *testing.T) {
	t.Parallel()
	h := configuredHomes(t, 1, "A", "1")
	p := start(t, options{servers: h, env: []string{EnvStopSignal + "=SIGUSR1"}}, "sh", "-c",
		`trap "echo stopped; exit 0" USR1; trap "" TERM INT; echo "A=$A."; while :; do sleep 60 & wait $!; done`)
	p.waitForStdout("A=1.")
	h[0].configure(2, "A", "2")
	p.waitForStdout("stopped\nA=2.")
	p.signal(syscall.SIGUSR1) // as the engine does
	p.wantExit(0)
}

func TestAHungChildIsRestartedWithItsConfiguration(t *testing.T) {
	t.Parallel()
	h := homes(t, 1)[0]
	h.set(func() { h.config = config(1, "A", "1") })
	p := start(t, options{servers: []*home{h}}, "sh", "-c", runsUntilTerm)
	p.waitForStdout("A=1")

	order := restartGrant(1)
	order.GetRestart().Hung = true
	h.until("the start", func() bool { return h.child.GetStarts() == 1 })
	h.broadcast(order)
	h.until("the restart", func() bool { return h.child.GetStarts() == 2 && h.child.GetPid() != 0 })
}
