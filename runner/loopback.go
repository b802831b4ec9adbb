package runner

import (
	"context"
	"fmt"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
)

// keepLoopback lets visitors go on reaching a Compose service through loopback if they do so now, and its files do not
// choose. The service may be configured to trust proxy headers only from there.
func (s *deployStage) keepLoopback(ctx context.Context) error {
	if !s.project.MayKeepLoopback(s.app) {
		return nil
	}
	answer, err := s.deployments.Status(ctx, &deploymentpb.StatusRequest{App: s.ref()})
	if err != nil && !errs.Is(err, errs.NotFound) {
		return fmt.Errorf("find out how visitors reach %s: %w", s.app.Name, err)
	}
	for _, status := range answer.GetApps() {
		released := status.GetReleased()
		hasVisitors := released.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED && !released.GetService().GetWorker()
		if hasVisitors && !released.GetService().GetOwnAddress() {
			s.app.Service.OwnAddress = false
			s.Printf("Warning: visitors still reach %s from 127.0.0.1, so they have the rights that it gives to "+
				`localhost. Add "x-waypoint: { loopback: false }" to the service to end that, or true to keep it.`+"\n",
				s.app.Name)
		}
	}
	return nil
}
