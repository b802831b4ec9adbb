package procgroup

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

// run starts a script that leads a process group, and returns when it has printed "ready".
func run(t *testing.T, script string) (*Group, *wait.Buffer, *exec.Cmd) {
	t.Helper()
	cmd, out := exec.Command("sh", "-c", script), &wait.Buffer{}
	cmd.Stdout = out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must.NoError(t, cmd.Start())
	g := &Group{ID: cmd.Process.Pid}
	t.Cleanup(func() { g.Signal(syscall.SIGKILL) })
	wait.For(t, 20*time.Second, "the script", func() bool { return strings.Contains(out.String(), "ready") })
	return g, out, cmd
}

// A process may need those that it has started to finish its work.
func TestRestIsAskedAfterItsParents(t *testing.T) {
	dir := t.TempDir()
	for name, script := range map[string]string{
		"worker": `trap ": >$1/asked" TERM; sh $1/helper $1 & wait $!; wait $!; echo finished`,
		"helper": `trap "echo lost; exit 1" TERM; echo ready; while [ ! -e $1/asked ]; do sleep 0.01; done; echo helped`,
	} {
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(script), 0o600))
	}
	g, out, cmd := run(t, "sh "+dir+"/worker "+dir+"; exit")
	g.Stop(syscall.SIGTERM)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		g.End(20 * time.Second)
	}()
	_ = cmd.Wait()
	<-ended
	if got := out.String(); got != "ready\nhelped\nfinished\n" {
		t.Errorf("output is %q", got)
	}
}

func TestEndKillsAfterTheGrace(t *testing.T) {
	g, _, cmd := run(t, `sh -c 'trap "" TERM; echo ready; while :; do sleep 0.01; done' & wait`)
	g.Stop(syscall.SIGTERM)
	go func() { _ = cmd.Wait() }()
	g.End(100 * time.Millisecond)
	wait.For(t, 20*time.Second, "the group to end", func() bool { return !g.Alive() })
}
