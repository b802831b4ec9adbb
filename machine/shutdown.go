package machine

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"waypoint/api/machinepb"
	"waypoint/internal/subprocess"
	"waypoint/internal/task"
)

const (
	// shutdownLimit is how long a drain may delay a shutdown.
	shutdownLimit = 90 * time.Second
	// answerLimit is how long the cluster may take to confirm the drain. It covers an election, and no more, because
	// without a quorum nobody drains the machine.
	answerLimit = 10 * time.Second

	systemctlTimeout = 5 * time.Second
)

// DrainForShutdown asks the cluster to drain this machine if the machine is shutting down, and waits for at most 90
// seconds until it is drained. It gives up if another machine has a drain, or if the servers have no quorum. It is for
// a process that does not call Run.
func (s *Service) DrainForShutdown(ctx context.Context) error {
	if !s.cfg.System.IsShuttingDown(ctx) {
		s.cfg.Logger.Info("the machine is not shutting down, and keeps its work")
		return nil
	}
	wish, _, _ := s.store.load() // Without the file, the configured servers are asked.
	if wish != nil && len(wish.GetPeers()) == 0 {
		s.cfg.Logger.Info("there is no other machine that could take the work")
		return nil
	}
	s.cfg.Cluster.LearnServers(wish.GetServerAddrs())
	ctx, cancel := context.WithTimeout(ctx, shutdownLimit)
	defer cancel()
	// Asking again changes nothing, and shows whether the cluster can still decide. A stream would not show that.
	for {
		drain, err := s.askForDrain(ctx)
		if err != nil {
			return fmt.Errorf("drain the machine: %w", err)
		}
		if drain.GetPhase() != machinepb.Drain_PHASE_DRAINING {
			break
		}
		s.cfg.Logger.Info("draining the machine", "waiting", strings.Join(drain.GetWaiting(), "; "))
		if s.awaitDrained(ctx, drain.GetId()) {
			break
		}
		if ctx.Err() != nil {
			return fmt.Errorf("the machine is not drained after %s", shutdownLimit)
		}
	}
	s.cfg.Logger.Info("the machine is drained")
	return nil
}

func (s *Service) askForDrain(ctx context.Context) (*machinepb.Drain, error) {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	answer, err := s.api.Drain(ctx, &machinepb.DrainRequest{Reason: machinepb.Drain_REASON_SHUTDOWN})
	return answer.GetMachine().GetDrain(), err
}

// awaitDrained reports whether the drain with this ID gets done within some seconds.
func (s *Service) awaitDrained(ctx context.Context, id string) bool {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	isPending := func(wish *machinepb.WatchResponse) bool {
		drain := wish.GetMachine().GetDrain()
		return drain.GetId() != id || drain.GetPhase() != machinepb.Drain_PHASE_DRAINED
	}
	// A stream fails if the drain has reached the server that it uses.
	for s.watch(ctx, silenceLimit, isPending) != nil {
		if task.Sleep(ctx, minPause) != nil {
			return false
		}
	}
	return true
}

// Systemd is the System of a machine that systemd runs.
type Systemd struct{}

// Reboot begins an orderly reboot, and does not wait for it.
func (Systemd) Reboot(ctx context.Context) error {
	if output, err := systemctl(ctx, "reboot"); err != nil {
		return fmt.Errorf("systemctl reboot: %w: %s", err, output)
	}
	return nil
}

// IsShuttingDown reports whether the machine is on its way to a reboot or to being off.
func (Systemd) IsShuttingDown(ctx context.Context) bool {
	output, _ := systemctl(ctx, "is-system-running") // The command fails for every state but "running".
	return slices.Contains(strings.Split(output, "\n"), "stopping")
}

func systemctl(ctx context.Context, command string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, systemctlTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "systemctl", command)
	cmd.Env = subprocess.Environ(nil)
	output, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(output)), err
}
