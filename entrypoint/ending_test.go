package entrypoint

import (
	"syscall"
	"testing"
)

func TestOnlyACommandThatIsDoneExitsWithZero(t *testing.T) {
	t.Parallel()
	mayExit := options{env: []string{EnvMayExit + "=1"}}
	start(t, mayExit, "true").wantExit(0)

	p := start(t, mayExit, "sh", "-c", `trap "exit 0" TERM; echo run; sleep 60 & wait`)
	p.waitForStdout("run")
	p.signal(syscall.SIGTERM)
	p.wantExit(128 + int(syscall.SIGTERM))
}

func TestCompletedVersionIsNotRunAgain(t *testing.T) {
	t.Parallel()
	h := configuredHomes(t, 1)[0]
	completed := config(1)
	completed.Completed = true
	h.set(func() { h.config = completed })
	env := []string{EnvMayExit + "=1", EnvRequireConfig + "=1"}
	p := start(t, options{servers: []*home{h}, env: env}, "sh", "-c", "echo run; exit 3")
	p.wantExit(0)
	if runs := p.runs(); len(runs) > 0 {
		t.Errorf("the command has run: %q", runs)
	}
}
