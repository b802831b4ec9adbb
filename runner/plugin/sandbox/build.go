package sandbox

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/internal/backoff"
	"waypoint/internal/confined"
	"waypoint/internal/subprocess"
	"waypoint/internal/task"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// guardTimeout is how long the machine service may take to prepare for a build.
const guardTimeout = time.Minute

// IsGuarded reports whether a machine service looks after the confined containers of an engine.
func IsGuarded(e *engine.Engine) bool {
	_, err := os.Stat(confined.BuildsFile)
	return err == nil && isMachineEngine(e.Endpoint.Host)
}

func isMachineEngine(host string) bool {
	return host == "unix:///var/run/docker.sock" || host == "unix:///run/docker.sock"
}

// Build is subprocess.Run for "docker build". If the app's job must stay away from the machines, a container with the
// label confined.Build runs meanwhile.
func Build(ctx context.Context, e *engine.Engine, app plugin.App, c subprocess.Command) error {
	if !IsGuarded(e) {
		return buildUnguarded(ctx, e, c)
	}
	if !app.Forbids(allowance.MachineAddresses) {
		return buildUnconfined(ctx, e, c)
	}
	b, err := start(ctx, e, buildLabels(), nil)
	if err != nil {
		return errs.New(errs.Unavailable, "confine the build: %w", err)
	}
	err = awaitGuard(ctx, app, b.id)
	if err == nil {
		err = subprocess.Run(ctx, c)
	}
	if err != nil {
		// The engine may still be starting a step, so the container takes its time to end.
		b.input.Close()
		return err
	}
	return b.remove(ctx)
}

// buildUnguarded runs a build on a machine without the machine service.
func buildUnguarded(ctx context.Context, e *engine.Engine, c subprocess.Command) error {
	building, stop := context.WithCancel(ctx)
	var ranking task.WaitGroup
	defer ranking.Wait()
	defer stop()
	ranking.Go(func() { rankSteps(building, e) })
	return subprocess.Run(ctx, c)
}

func buildLabels() map[string]string { return map[string]string{confined.Label: confined.Build} }

// awaitGuard waits until the machine service has seen the container of a build.
func awaitGuard(ctx context.Context, app plugin.App, id string) error {
	deadline := time.Now().Add(guardTimeout)
	pause := backoff.New(10*time.Millisecond, 500*time.Millisecond)
	for time.Now().Before(deadline) {
		seen, err := os.ReadFile(confined.BuildsFile)
		if err == nil && strings.Contains(string(seen), id) {
			return nil
		}
		if pause.Wait(ctx) != nil {
			return errs.New(errs.Canceled, "wait for the machine service: %w", context.Cause(ctx))
		}
	}
	return fmt.Errorf(`the machine service has not confined the build (see "systemctl status waypoint-machine"), and %w`,
		app.Refuse(allowance.MachineAddresses, "link-local addresses or the machines' ports"))
}

// buildUnconfined runs the build of a job that may reach the machines. The machine service cannot tell its steps from
// those of a confined build, so a failure names that possible cause.
func buildUnconfined(ctx context.Context, e *engine.Engine, c subprocess.Command) error {
	before, beforeErr := e.Containers(ctx, buildLabels())
	err := subprocess.Run(ctx, c)
	if err == nil {
		return nil
	}
	after, afterErr := e.Containers(ctx, buildLabels())
	if errors.Join(beforeErr, afterErr) == nil && len(before)+len(after) > 0 {
		fmt.Fprintln(c.Output, "Warning: a confined job was building on this machine too, which closes link-local "+
			`addresses and the machines' ports to all builds. If this build needs them, set network = "host".`)
	}
	return err
}
