package supervisor_test

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/database/supervisor"
	"waypoint/internal/wait"
)

const hangVariable = "WAYPOINT_TEST_HANG"

func TestMain(m *testing.M) {
	if how := os.Getenv(hangVariable); how != "" {
		hang(how)
	}
	os.Exit(m.Run())
}

// hang is a supervisor whose first round never ends. Its program has the same output, and would keep that open for an
// hour.
func hang(how string) {
	if _, err := supervisor.Start("program", exec.Command("sleep", "3600")); err != nil {
		panic(err)
	}
	_ = supervisor.Loop{
		Name:  "watcher",
		Limit: func() time.Duration { return time.Second },
		Round: func(context.Context) (time.Duration, error) {
			if how == "stopped" {
				_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
			}
			select {}
		},
	}.Run(context.Background())
}

func TestASupervisorThatHangsEndsWithItsPrograms(t *testing.T) {
	for how, want := range map[string]string{
		"blocked": "the watcher hangs: stopping this member\nexit status 1",
		"stopped": "signal: killed",
	} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(time.Minute))
			defer cancel()
			cmd := exec.CommandContext(ctx, os.Args[0])
			cmd.Env = append(os.Environ(), hangVariable+"="+how)
			cmd.WaitDelay = time.Minute
			output, err := cmd.CombinedOutput()
			if err == nil || ctx.Err() != nil || !strings.HasSuffix(string(output)+err.Error(), want) {
				t.Errorf("got %q, %v, %v; want %q", output, err, ctx.Err(), want)
			}
		})
	}
}
