package entrypoint

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/internal/pid1"
	"waypoint/test/must"
)

const (
	envRestarted = "WAYPOINT_ENTRYPOINT_RESTARTED=1"
	// busyMachine is what the start of the processes may add to a promised time while other tests run.
	busyMachine = 3 * time.Second

	// initScript begins as /init of s6-overlay does, which waits for descriptor 3 and refuses another PID than 1.
	initScript = `#!/bin/sh
[ $$ = 1 ] || { echo 'fatal: can only run as pid 1'; exit 100; }
if read _ 2>/dev/null <&3; then exit 101; fi
`
	// runS6 makes the real s6 PID 1. Its one service prints each line that a test writes to the pipe "say".
	runS6 = `exec s6-svscan "${0%/*}/services"`
	// serviceScript runs in its own directory.
	serviceScript = `#!/bin/sh
echo "service has $GREETING, token <$WAYPOINT_ENTRYPOINT_TOKEN>"
exec cat <>../../say
`
)

// container is an entrypoint that has started as PID 1, with an init system as its command.
type container struct {
	*program
	dir string
}

// startInit runs initScript, followed by the given lines.
func startInit(t *testing.T, env []string, lines string) *container {
	t.Helper()
	dir := t.TempDir()
	for name, script := range map[string]string{
		"init":                       initScript + lines + "\n",
		"services/app/run":           serviceScript,
		"services/.s6-svscan/finish": "#!/bin/sh\necho last words\nexit 0\n",
	} {
		must.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(script), 0o700))
	}
	must.NoError(t, syscall.Mkfifo(filepath.Join(dir, "say"), 0o600))
	c := &container{start(t, launch{wrap: asPID1(), env: env}, filepath.Join(dir, "init")), dir}
	t.Cleanup(func() {
		for _, first := range childrenOf(c.cmd.Process.Pid) {
			_ = syscall.Kill(first, syscall.SIGKILL)
		}
		<-c.exited
	})
	return c
}

// first returns the ID of PID 1 outside of its namespace.
func (c *container) first() int {
	c.until("PID 1", func() bool { return len(childrenOf(c.cmd.Process.Pid)) > 0 })
	return childrenOf(c.cmd.Process.Pid)[0]
}

// helper returns the child of a process whose command line has a word.
func (c *container) helper(parent int, word string) (pid int) {
	c.until(word, func() bool {
		children := childrenOf(parent)
		i := slices.IndexFunc(children, func(pid int) bool { return strings.Contains(commandLine(pid), word) })
		if i >= 0 {
			pid = children[i]
		}
		return i >= 0
	})
	return pid
}

func (c *container) monitor() int { return c.helper(c.first(), "--init-monitor") }

func (c *container) sidecar() int { return c.helper(c.monitor(), "--init-sidecar") }

// say lets the service print a line.
func (c *container) say(line string) {
	must.NoError(c.t, os.WriteFile(filepath.Join(c.dir, "say"), []byte(line+"\n"), 0))
}

// exited waits for an instance that has said goodbye.
func (d *deployment) exited() (found *deploymentpb.Instance) {
	d.t.Helper()
	eventually(d.t, "an instance that has exited", func() bool {
		reply, err := deploymentpb.NewDeploymentServiceClient(d.s.Conn()).ListInstances(within(d.t, testTimeout),
			&deploymentpb.ListInstancesRequest{DeploymentId: d.id, Ended: true})
		must.NoError(d.t, err)
		for _, one := range reply.GetInstances() {
			if one.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED {
				found = one
			}
		}
		return found != nil
	})
	return found
}

func TestPID1WithoutAConnectionNeedsNoSidecar(t *testing.T) {
	d := deploy(t)
	for name, env := range map[string][]string{
		"without servers": nil,
		"disabled":        d.env(d.s.addr, "WAYPOINT_ENTRYPOINT_DISABLE=1"),
		"bad CA":          d.env(d.s.addr, "WAYPOINT_SERVER_CA=nonsense"),
	} {
		c := startInit(t, env, `echo /proc/[0-9]* "<$WAYPOINT_ENTRYPOINT_TOKEN>"; exit 7`)
		if code := c.code(); code != 7 || c.out.String() != "/proc/1 <>\n" {
			t.Errorf("%s: exit status %d, output %q", name, code, c.out.String())
		}
	}
}

func TestPID1HasConfigurationLogsAndExec(t *testing.T) {
	d := deploy(t)
	c := startInit(t, d.env(d.s.addr), runS6)
	d.awaitLog("service has " + d.greeting + ", token <>")
	c.waitForStdout("service has " + d.greeting)
	// The command sees none of the sidecar's descriptors, and no process shows the token.
	out, code, err := d.exec(within(t, testTimeout), d.instance().GetId(), "sh", "-c",
		`echo "$GREETING" $(cat /proc/1/comm); ls /proc/self/fd | grep '^[4-9]$'; grep -ls wp1_ /proc/[0-9]*/environ`)
	if want := d.greeting + " s6-svscan\n"; err != nil || out != want {
		t.Errorf("exec printed %q with code %d (%v), want %q", out, code, err, want)
	}

	must.NoError(t, syscall.Kill(c.first(), syscall.SIGTERM))
	if code := c.code(); code != 0 || !strings.Contains(c.out.String(), "last words") {
		t.Errorf("exit status %d, output %q", code, c.out.String())
	}
	d.awaitLog("last words")
	if i := d.exited(); !i.GetAskedToEnd() {
		t.Errorf("the instance is %v", i)
	}
}

func TestPID1ThatFailsAtOnceIsReported(t *testing.T) {
	d := deploy(t)
	c := startInit(t, d.patientEnv(), `echo "fatal: /run is read-only" >&2; exit 9`)
	if code := c.code(); code != 9 || !strings.Contains(c.err.String(), "/run is read-only") {
		t.Errorf("exit status %d, output %q", code, c.err.String())
	}
	d.awaitLog("/run is read-only")
	if i := d.exited(); i.GetExitCode() != 9 || i.GetAskedToEnd() {
		t.Errorf("the instance is %v", i)
	}
}

// The script does what s6-linux-init-shutdownd does. It signals only the processes of its own PID namespace.
func TestPID1ThatKillsAllProcessesIsReported(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	c := startInit(t, d.patientEnv(envRestarted), `set -e
		mount -t tmpfs tmpfs /run; mkdir /run/s6-linux-init-container-results
		echo 5 >/run/s6-linux-init-container-results/exitcode
		trap 'exit 102' TERM
		kill -TERM -1; echo stopping; read _ <"${0%/*}/say"; kill -KILL -1
		sleep 0.1; echo nobody reads this; exit 5`)
	if i := d.exited(); i.GetExitCode() != 5 || i.GetAskedToEnd() {
		t.Errorf("the instance is %v", i)
	}
	d.awaitLog("stopping")
	c.say("go on")
	if code := c.code(); code != 5 {
		t.Errorf("exit status %d", code)
	}
}

func TestPID1RestartsByExiting(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	c := startInit(t, d.patientEnv(envRestarted), runS6)
	d.awaitLog("service has")
	d.set("GREETING", "new")
	if code := c.code(); code != 0 {
		t.Errorf("exit status %d", code)
	}
	if i := d.exited(); i.GetExitCode() != pid1.ExitForRestart || !i.GetAskedToEnd() || !i.RestartDue() {
		t.Errorf("the instance is %v", i)
	}
}

func TestPID1StaysIfNobodyWouldStartItAgain(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	c := startInit(t, d.patientEnv(), runS6)
	d.awaitLog("service has")
	d.set("GREETING", "new")
	d.awaitLog("cannot be restarted from inside its container")
	if i := d.instance(); len(i.GetRestartWanted()) > 0 || c.ended() {
		t.Errorf("the instance is %v", i)
	}
}

func TestPID1OutlivesItsSidecar(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	c := startInit(t, d.patientEnv(envRestarted), runS6)
	d.awaitLog("service has")
	eventually(t, "the start", func() bool { return d.instance().GetChildPid() == 1 })
	before := d.instance()
	must.NoError(t, syscall.Kill(c.sidecar(), syscall.SIGKILL))
	c.say("meanwhile")
	c.waitForStdout("meanwhile")
	d.awaitLog("sidecar has been started again")
	c.say("afterward")
	d.awaitLog("afterward")
	eventually(t, "another instance with the same port and configuration", func() bool {
		i := d.instance()
		same := i.GetPort() == before.GetPort() && slices.Equal(i.GetChildConfig(), before.GetChildConfig())
		return i.GetId() != before.GetId() && same && len(i.GetRestartWanted()) == 0
	})
	if n := strings.Count(c.out.String(), "service has"); n != 1 {
		t.Errorf("the service has started %d times", n)
	}

	// Without both, the output would block the app some day. So the init system is asked to shut down.
	sidecar := c.sidecar()
	must.NoError(t, syscall.Kill(c.monitor(), syscall.SIGKILL))
	c.say("without the monitor")
	d.awaitLog("without the monitor")
	must.NoError(t, syscall.Kill(sidecar, syscall.SIGKILL))
	if code := c.code(); code != 0 {
		t.Errorf("exit status %d", code)
	}
}

func TestPID1StartsInTimeWhateverFails(t *testing.T) {
	t.Parallel()
	for name, signal := range map[string]syscall.Signal{"no server": 0, "sidecar hangs": syscall.SIGSTOP} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// The init system waits, because a busy machine can take longer to find the sidecar than to start it.
			c := startInit(t, deploy(t).env("127.0.0.1:1"), `: >"${0%/*}/started"; read _ <"${0%/*}/say"; exit 3`)
			must.NoError(t, syscall.Kill(c.sidecar(), signal))
			c.say("exit")
			code := c.code()
			started, err := os.Stat(filepath.Join(c.dir, "started"))
			must.NoError(t, err)
			if after := started.ModTime().Sub(c.began); code != 3 || after > 5*time.Second+busyMachine {
				t.Errorf("exit status %d, started after %s", code, after)
			}
		})
	}
}

func TestPID1ExitsAtASignalBeforeItStarts(t *testing.T) {
	c := startInit(t, deploy(t).env("127.0.0.1:1", "WAYPOINT_ENTRYPOINT_REQUIRE_CONFIG=1"), "echo started")
	c.sidecar()
	must.NoError(t, syscall.Kill(c.first(), syscall.SIGTERM))
	if code := c.code(); code != 143 || c.out.String() != "" {
		t.Errorf("exit status %d, output %q", code, c.out.String())
	}
}

func TestPID1CanBeAnyCommand(t *testing.T) {
	d := deploy(t)
	env := d.patientEnv("WAYPOINT_ENTRYPOINT_YIELD=1")
	p := start(t, launch{wrap: asPID1(), env: env}, "sh", "-c", `echo $$ "$GREETING"`)
	if code := p.code(); code != 0 || p.out.String() != "1 "+d.greeting+"\n" {
		t.Errorf("exit status %d, output %q", code, p.out.String())
	}
	p = start(t, launch{wrap: asPID1(), env: env}, "no-such-command")
	if code := p.code(); code != 127 {
		t.Errorf("exit status %d of a missing command", code)
	}
}
