package subprocess

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

func TestCancelKillsProcessGroup(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	r, w := io.Pipe()
	done := make(chan error, 1)
	go func() {
		done <- Run(ctx, Command{Args: []string{"sh", "-c", "sleep 300 & echo $!; wait"}, Output: w})
	}()
	line, err := bufio.NewReader(r).ReadString('\n')
	must.NoError(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(line))
	must.NoError(t, err)
	cancel()
	if err := <-done; !errs.Is(err, errs.Canceled) {
		t.Errorf("canceled command: %v", err)
	}
	wait.For(t, 20*time.Second, "the grandchild to end", func() bool { return ended(pid) })
}

// TestMain runs this program as one that is killed while its command runs, if there is one.
func TestMain(m *testing.M) {
	if os.Getenv("CHILD_TEST_COMMAND") != "" {
		_ = Run(context.Background(), Command{Args: []string{"sh", "-c", os.Getenv("CHILD_TEST_COMMAND")}, Output: os.Stdout})
		os.Exit(1)
	}
	os.Exit(m.Run())
}

func TestKilledProcessLeavesNoCommand(t *testing.T) {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "CHILD_TEST_COMMAND=sleep 300 & echo $!; wait")
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	must.NoError(t, err)
	line, err := bufio.NewReader(out).ReadString('\n')
	must.NoError(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(line))
	must.NoError(t, err)
	if ended(pid) {
		t.Fatal("the command does not run")
	}
	must.NoError(t, cmd.Process.Kill())
	_ = cmd.Wait() // it was killed
	wait.For(t, 20*time.Second, "the command to end", func() bool { return ended(pid) })
}

// A program behind a shell may be in the middle of a database migration.
func TestCanceledCommandFinishesItsWork(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var output wait.Buffer
	done := make(chan error, 1)
	go func() {
		const program = `asked=0; trap "asked=1" TERM; echo working; while [ $asked = 0 ]; do sleep 0.01; done; sleep 0.3 && echo finished`
		done <- Run(ctx, Command{Args: []string{"sh", "-c", `sh -c '` + program + `'; exit`}, Output: &output})
	}()
	wait.For(t, 20*time.Second, "the program to work", func() bool { return output.String() == "working\n" })
	cancel()
	if err := <-done; !errs.Is(err, errs.Canceled) || output.String() != "working\nfinished\n" {
		t.Errorf("%v, output %q", err, output.String())
	}
}

// ended reports whether a process has exited. It may still be a zombie: the test does
// not control who reaps orphans.
func ended(pid int) bool {
	if syscall.Kill(pid, 0) != nil {
		return true
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && strings.Contains(string(stat), ") Z ")
}

func TestExitStatusIsAnError(t *testing.T) {
	err := Run(context.Background(), Command{Args: []string{"sh", "-c", "exit 3"}, Output: io.Discard})
	if err == nil || !strings.Contains(err.Error(), "exit status 3") {
		t.Errorf("error is %v", err)
	}
}

func TestEnvironHasNothingThatIsMeantForThisProcess(t *testing.T) {
	for _, name := range []string{"WAYPOINT_SERVER_TOKEN", "NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID", "KEPT"} {
		t.Setenv(name, "inherited")
	}
	var got []string
	for _, entry := range Environ(map[string]string{"WAYPOINT_ADDED": "extra"}) {
		if strings.HasSuffix(entry, "=inherited") || strings.HasSuffix(entry, "=extra") {
			got = append(got, entry)
		}
	}
	if want := "KEPT=inherited WAYPOINT_ADDED=extra"; strings.Join(got, " ") != want {
		t.Errorf("the command gets %v, want %s", got, want)
	}
}
