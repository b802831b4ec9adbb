package deployment

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/deploymentpb"
	"waypoint/fsm/state"
	"waypoint/internal/task"
	"waypoint/protocol"
	"waypoint/rpc/names"
)

// The shortest times between two responses of Watch.
const (
	appsPause      = 500 * time.Millisecond
	instancesPause = 50 * time.Millisecond // short, because a release waits for its instances
)

// watchService answers for waypoint.deployment.WatchService.
type watchService struct {
	deploymentpb.UnimplementedWatchServiceServer
	cfg Config
}

// Watch says when something about the selected apps or instances may have changed.
func (s *watchService) Watch(
	req *deploymentpb.WatchRequest, stream grpc.ServerStreamingServer[deploymentpb.WatchResponse],
) error {
	filter, err := names.Filter(req.GetApp())
	if err != nil {
		return err
	}
	ctx := stream.Context()
	idle := false
	for {
		changes := state.NewWatchSet()
		tx := s.cfg.State.ReadLocal(ctx)
		pause := appsPause
		if id := req.GetDeploymentId(); id != "" {
			if tx.Deployment(id) == nil { // The deployment is also nil if the caller may not see it.
				return noDeployment(id)
			}
			tx.Watch(changes).InstancesOfDeployment(id)
			pause = instancesPause
		} else {
			tx.Watch(changes).ObserveApps(filter)
		}
		meta := tx.Meta()
		if err := stream.Send(&deploymentpb.WatchResponse{
			Epoch:     meta.Epoch,
			Index:     meta.Index,
			Heartbeat: idle,
		}); err != nil {
			return err
		}
		if task.Sleep(ctx, pause) != nil {
			return context.Cause(ctx)
		}
		idle = !changes.WaitTimeout(ctx, protocol.Heartbeat)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}
