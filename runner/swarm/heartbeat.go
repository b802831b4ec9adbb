package swarm

import (
	"context"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"waypoint/errs"
	"waypoint/runner/engine"
)

// A swarm ends the containers of a node that has missed three heartbeats. A demoted leader can miss them: its manager
// takes 8 s to stop if a call is under way, and its agent then pauses for up to 8 s between tries to find another one.
// So the heartbeats are rarer while the leadership moves.
const (
	dockerHeartbeat = 5 * time.Second
	// patientHeartbeat is odd, so that it cannot be taken for an admin's setting.
	patientHeartbeat = 20*time.Second + time.Millisecond
)

// SetPatient makes the swarm wait a minute for a node that is silent, or as long as usual again.
func (Docker) SetPatient(ctx context.Context, isPatient bool) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()

	err = e.Managers.ChangeSwarm(ctx, func(spec *swarm.Spec) {
		period := &spec.Dispatcher.HeartbeatPeriod
		switch {
		case isPatient:
			*period = max(*period, patientHeartbeat)
		case *period == patientHeartbeat:
			*period = dockerHeartbeat
		}
	})
	if err != nil {
		return errs.New(errs.Unavailable, "change the heartbeat of the swarm: %w", err)
	}
	return nil
}
