package machine

import (
	"context"
	"fmt"
	"time"

	"waypoint/api/copiespb"
	"waypoint/errs"
	"waypoint/internal/task"
)

// movePoll is the time between two looks at a volume that moves.
const movePoll = 250 * time.Millisecond

// spreadWriters moves volumes until the machines write to about as many each. It moves one group at a time, so that
// apps do not slow each other's starts. It is for servers of release 0.4, since newer ones do that in their round.
func (s *drainSession) spreadWriters(ctx context.Context) error {
	api := copiespb.NewCopiesServiceClient(s.cc)
	plan, err := api.PlanSpread(ctx, &copiespb.PlanSpreadRequest{})
	if errs.Is(err, errs.Unimplemented) {
		return nil // Servers of release 0.3 leave the writers where they are.
	}
	if err != nil {
		return fmt.Errorf("plan how to spread the volumes: %w", err)
	}
	for _, move := range plan.GetMoves() {
		title := fmt.Sprintf("volume %s/%s", move.GetProject(), move.GetName())
		if move.GetWorkspace() != "default" {
			title += " in " + move.GetWorkspace()
		}
		reply, err := api.Move(ctx, move)
		if errs.Is(err, errs.Conflict) || errs.Is(err, errs.NotFound) {
			fmt.Fprintf(s.out, "%s: does not get %s: %v\n", move.GetTo(), title, err)
			continue
		}
		if err == nil {
			fmt.Fprintf(s.out, "%s: getting %s and its apps\n", move.GetTo(), title)
			err = s.awaitActive(ctx, api, reply.GetVolumes())
		}
		if err != nil {
			return fmt.Errorf("move %s to %s: %w", title, move.GetTo(), err)
		}
	}
	return nil
}

// awaitActive waits until the apps of volumes that move run again.
func (s *drainSession) awaitActive(
	ctx context.Context, api copiespb.CopiesServiceClient, volumes []*copiespb.Volume,
) error {
	ctx, cancel := s.phase(ctx)
	defer cancel()
	for _, v := range volumes {
		for v.GetPhase() != copiespb.Volume_PHASE_ACTIVE && !v.GetRemoved() {
			if err := task.Sleep(ctx, movePoll); err != nil {
				return err
			}
			reply, err := api.Get(ctx, &copiespb.GetRequest{Id: v.GetId()})
			if errs.Is(err, errs.Unavailable) {
				continue
			}
			if err != nil {
				return err
			}
			v = reply.GetVolume()
		}
	}
	return nil
}
