package entrypoint

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

func TestDescriptorsAreInheritedWithoutServers(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "out")
	out, err := os.Create(path)
	must.NoError(t, err)
	defer out.Close()
	if got := start(t, options{stdout: out}, "readlink", "/proc/self/fd/1").code(); got != 0 {
		t.Fatal(got)
	}
	got, err := os.ReadFile(path)
	must.NoError(t, err)
	if strings.TrimSpace(string(got)) != path {
		t.Errorf("standard output is %s, want %s", got, path)
	}
}

// The child runs and its exit status is returned. TestFailOpen in test/entrypoint has the failures of
// networks, servers and tokens.
func TestChildStartsWithoutAConfiguration(t *testing.T) {
	t.Parallel()
	mute := homes(t, 1) // attaches, and has no configuration to give
	for name, o := range map[string]options{
		"bad CA":      {servers: mute, ca: "nonsense"},
		"bad address": {addrs: []string{"nonsense"}, ca: mute[0].pin},
		"mute server": {servers: mute, wait: 300 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := start(t, o, "sh", "-c", "echo started; exit 5")
			p.wantExit(5)
			if p.out.String() != "started\n" {
				t.Errorf("output %q", p.out.String())
			}
		})
	}
}

// One of them is the first real-time signal that glibc leaves to programs.
func TestRuntimeSignalsReachTheChildEachTime(t *testing.T) {
	t.Parallel()
	for _, sig := range []syscall.Signal{34, syscall.SIGPROF} {
		p := start(t, options{}, "sh", "-c", fmt.Sprintf(`trap "echo got it" %d; echo ready; while :; do sleep 60 & wait $!; done`, sig))
		p.waitForStdout("ready")
		for n := range 3 {
			p.signal(sig)
			wait.For(t, testTimeout, "the signal", func() bool { return strings.Count(p.out.String(), "got it") == n+1 })
		}
	}
}

// If nobody reads its output, the child blocks as it would without the entrypoint, and
// still ends on SIGTERM.
func TestBlockedOutputs(t *testing.T) {
	t.Parallel()
	full := func() *os.File {
		from, to, err := os.Pipe()
		must.NoError(t, err)
		t.Cleanup(func() { from.Close() })
		must.NoError(t, to.SetWriteDeadline(time.Now().Add(50*time.Millisecond)))
		for err == nil {
			_, err = to.Write(make([]byte, 4096))
		}
		return to
	}
	started := filepath.Join(t.TempDir(), "started")
	stdout, stderr := full(), full()
	cmd := exec.Command(os.Args[0], asEntrypoint, "sh", "-c", `trap "exit 8" TERM; : >`+started+`; while :; do sleep 60 & wait $!; done`)
	o := options{servers: homes(t, 1), wait: time.Millisecond, grace: time.Second}
	cmd.Env = append(o.environ(), EnvLogBytes+"=wrong")
	cmd.Stdout, cmd.Stderr = stdout, stderr
	must.NoError(t, cmd.Start())
	stdout.Close()
	stderr.Close()
	wait.For(t, testTimeout, "the start", func() bool { _, err := os.Stat(started); return err == nil })
	must.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	_ = cmd.Wait()
	if got := cmd.ProcessState.ExitCode(); got != 8 {
		t.Errorf("exit status %d", got)
	}
}

func TestSignalBeforeTheChildStartsEndsTheEntrypoint(t *testing.T) {
	t.Parallel()
	h := homes(t, 1)
	p := start(t, options{servers: h}, "echo", "started")
	h[0].until("the attach", func() bool { return len(h[0].hellos) == 1 })
	p.signal(syscall.SIGTERM)
	if got := p.code(); got != 143 || p.out.String() != "" {
		t.Errorf("exit status %d, output %q", got, p.out.String())
	}
}

// A program that is being started while another one handles the signal never sees it.
func TestProgramThatMissedTermGetsIt(t *testing.T) {
	t.Parallel()
	p := start(t, options{grace: time.Hour}, "sh", "-c", `
		sh -c 'trap "exec sleep 600" TERM; echo deaf $$.; while :; do sleep 60 & wait $!; done' &
		while ! grep -q SigCgt:.*4... /proc/$!/status; do :; done
		exit 3`)
	p.wantExit(3)
}

// A zombie stays in its process group until its parent waits for it. The parent may have
// left the group.
func TestUnkillableProcessesDoNotDelayTheExitStatus(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "pid")
	p := start(t, options{grace: 100 * time.Millisecond}, "sh", "-c", `
		(sleep 600 & exec setsid sh -c 'echo $$ >`+path+`; exec sleep 600') &
		while [ ! -s `+path+` ]; do sleep 0.01; done
		exit 3`)
	p.wantExit(3)
	pid, err := os.ReadFile(path)
	must.NoError(t, err)
	parent, err := strconv.Atoi(strings.TrimSpace(string(pid)))
	must.NoError(t, err)
	must.NoError(t, syscall.Kill(parent, syscall.SIGKILL))
	p.waitForStderr("continuing without waiting for them")
}

func TestTokenCanComeFromAFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "token")
	must.NoError(t, os.WriteFile(path, []byte("from-file\n"), 0o600))
	cfg, err := DefaultConfig().FromEnviron([]string{"true"}, []string{EnvAddr + "=a:1, b:2", EnvTokenFile + "=" + path, "A=1"})
	must.NoError(t, err)
	if cfg.Token != "from-file" || cfg.ConnectError != nil || !slices.Equal(cfg.Addrs, []string{"a:1", "b:2"}) {
		t.Errorf("%+v", cfg)
	}
	if !slices.Equal(cfg.Env, []string{"A=1"}) {
		t.Errorf("child's environment: %v", cfg.Env)
	}
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	t.Cleanup(func() { lis.Close() })
	return lis
}
