package entrypoint

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"waypoint/internal/procgroup"
	"waypoint/internal/terminal"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// jobShell is an interactive shell on a terminal of its own.
type jobShell struct {
	t        *testing.T
	terminal *os.File // our side
	pid      int
	out      wait.Buffer
}

const ctrlZ = "\x1a"

func newJobShell(t *testing.T, env ...string) *jobShell {
	t.Helper()
	controller, terminal, err := terminal.Open()
	must.NoError(t, err)
	cmd := exec.Command("sh", "-i")
	cmd.Env = append(options{}.environ(), "PS1=$ ", "WP="+os.Args[0]+" "+asEntrypoint, "HISTFILE=")
	cmd.Env = append(cmd.Env, env...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, terminal, terminal
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	must.NoError(t, cmd.Start())
	terminal.Close()
	s := &jobShell{t: t, terminal: controller, pid: cmd.Process.Pid}
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		_, _ = io.Copy(&s.out, controller)
	}()
	t.Cleanup(func() {
		// What is left of the session is ended whole.
		for _, pid := range procgroup.Session(cmd.Process.Pid) {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
		_ = cmd.Wait()
		controller.Close()
		<-copied
		if t.Failed() {
			t.Logf("terminal: %.4000q", s.out.String())
		}
	})
	return s
}

// types types text and waits until the terminal shows all of some others.
func (s *jobShell) types(text string, shows ...string) {
	s.t.Helper()
	from := len(s.out.String())
	_, err := s.terminal.WriteString(text)
	must.NoError(s.t, err)
	s.shows(from, shows...)
}

func (s *jobShell) shows(from int, texts ...string) {
	s.t.Helper()
	for _, text := range texts {
		wait.For(s.t, testTimeout, text+" on the terminal", func() bool { return strings.Contains(s.out.String()[from:], text) })
	}
}

// typist prints a line when it is continued, and reads one.
const typist = `'trap "echo continues" CONT; echo ready$((1+1)); while ! read x; do :; done; echo got $x'`

func TestCtrlZGivesThePromptBack(t *testing.T) {
	t.Parallel()
	s := newJobShell(t)
	s.types("$WP sh -c "+typist+"\n", "ready2")
	for range 2 {
		s.types(ctrlZ, "Stopped")
		s.types("echo $((20+3))\n", "23") // the prompt is back
		s.types("fg\n", "\ncontinues")    // not the command line that the shell prints
	}
	s.types("word\n", "got word")
	s.types("echo $? $((40+5))\n", "0 45")
}

func TestCtrlCEndsTheChild(t *testing.T) {
	t.Parallel()
	s := newJobShell(t)
	s.types("$WP sh -c 'echo ready$((1+1)); exec cat'\n", "ready2")
	s.types("word\n", "word\r\nword") // as typed, and from cat
	s.types("\x03", "$ ")
	s.types("echo ended $?\n", "ended 130")
}

func TestCtrlZStopsTheWaitForAConfiguration(t *testing.T) {
	t.Parallel()
	s := newJobShell(t, EnvRequireConfig+"=1")
	s.types("$WP echo started\n", "there is no connection to a cluster")
	s.types(ctrlZ, "Stopped")
	s.types("echo $((20+3))\n", "23")
	from := len(s.out.String())
	s.types("fg\n", "echo started")
	wait.For(t, testTimeout, "the job to have the terminal", func() bool {
		group, err := terminal.Foreground(s.terminal)
		must.NoError(t, err)
		return group != s.pid
	})
	s.types("\x03") // Ctrl-C
	s.types("echo ended $?\n", "ended 130")
	if strings.Contains(s.out.String()[from:], "\nstarted") {
		t.Error("the command was started")
	}
}

func TestBackgroundJobThatReadsStopsUntilItIsInTheForeground(t *testing.T) {
	t.Parallel()
	s := newJobShell(t)
	// It is stopped by SIGTTIN, and the shell notices.
	s.types("$WP sh -c "+typist+" &\n", "ready2")
	s.types("echo pid$!.\n", ".\r\n", "\r\npid")
	_, after, _ := strings.Cut(s.out.String(), "\r\npid")
	pid, _, _ := strings.Cut(after, ".")
	wait.For(t, testTimeout, "the entrypoint to stop", func() bool { return stateOf(t, "/proc/"+pid+"/stat") == "T" })
	s.types("fg\n", "\ncontinues") // not the command line that the shell prints
	s.types("word\n", "got word")
}

func TestStoppedJobContinuesInTheBackground(t *testing.T) {
	t.Parallel()
	s := newJobShell(t)
	s.types(`$WP sh -c 'trap "echo continues; exit 0" CONT; echo ready$((1+1)); while :; do sleep 60 & wait $!; done'`+"\n", "ready2")
	s.types(ctrlZ, "Stopped")
	s.types("bg\n", "continues")
	s.types("wait; echo $((20+3))\n", "23")
}

// The child is in the foreground, and after "stty tostop" the terminal stops processes that
// write from the background. The entrypoint's own log is an exception.
func TestOwnLogDoesNotStopTheJob(t *testing.T) {
	t.Parallel()
	h := configuredHomes(t, 1, "A", "1")
	s := newJobShell(t, options{servers: h}.environ()...)
	s.types("stty tostop; $WP sh -c '"+strings.ReplaceAll(runsUntilTerm, "'", `"`)+"'\n", "A=1")
	h[0].configure(2, "A", "2")
	s.shows(0, "restarting the command", "A=2")
	s.types(ctrlZ, "Stopped")
}

// Nobody would continue a session leader, so it does not stop with its child.
func TestCtrlZWithoutAShellStopsOnlyTheChild(t *testing.T) {
	t.Parallel()
	controller, terminal, err := terminal.Open()
	must.NoError(t, err)
	defer controller.Close()
	cmd := exec.Command(os.Args[0], asEntrypoint, "sh", "-c", `
		trap "echo continues" CONT; trap "exit 7" USR1; echo ready; while :; do sleep 60 & wait $!; done`)
	cmd.Env = options{}.environ()
	var out wait.Buffer
	cmd.Stdin, cmd.Stdout = terminal, &out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	must.NoError(t, cmd.Start())
	terminal.Close()
	wait.For(t, testTimeout, "the child", func() bool { return strings.Contains(out.String(), "ready") })
	_, err = controller.WriteString(ctrlZ)
	must.NoError(t, err)
	wait.For(t, testTimeout, "the child to stop", func() bool { return stateOf(t, childOf(t, cmd.Process.Pid)) == "T" })
	must.NoError(t, cmd.Process.Signal(syscall.SIGCONT))
	wait.For(t, testTimeout, "the child to continue", func() bool { return strings.Contains(out.String(), "continues") })
	must.NoError(t, cmd.Process.Signal(syscall.SIGUSR1))
	_ = cmd.Wait()
	if got := cmd.ProcessState.ExitCode(); got != 7 {
		t.Errorf("exit status %d", got)
	}
}

// The next command of a script needs the terminal too.
func TestTerminalIsGivenBack(t *testing.T) {
	t.Parallel()
	s := newJobShell(t)
	s.types(`sh -c '$WP true; echo ready$((1+1)); read x; echo got $x'`+"\n", "ready2")
	s.types("word\n", "got word")
}

// childOf is the only child of a process.
func childOf(t *testing.T, parent int) string {
	t.Helper()
	children := childrenOf(t, parent)
	if len(children) != 1 {
		t.Fatalf("children of %d: %q", parent, children)
	}
	return children[0]
}

// stateOf is the state in a /proc/PID/stat.
func stateOf(t *testing.T, path string) string {
	t.Helper()
	stat, err := os.ReadFile(path)
	must.NoError(t, err)
	_, after, _ := strings.Cut(string(stat), ") ")
	return after[:1]
}

// childrenOf lists a process's children, zombies too.
func childrenOf(t *testing.T, parent int) []string {
	t.Helper()
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	must.NoError(t, err)
	return slices.DeleteFunc(stats, func(path string) bool {
		stat, err := os.ReadFile(path)
		_, after, _ := strings.Cut(string(stat), ") ")
		fields := strings.Fields(after)
		return err != nil || len(fields) < 2 || fields[1] != strconv.Itoa(parent)
	})
}
