package runner

import (
	"context"
	"fmt"

	"waypoint/api/hostnamepb"
	"waypoint/client"
	"waypoint/internal/amount"
	"waypoint/protocol"
)

// awaitHeld waits until the servers that can be reached hold the job's workspace, and until the requests and scheduled
// commands that had begun have ended or have had their time. The job's update must be recorded.
func awaitHeld(ctx context.Context, o *operation) error {
	api := hostnamepb.NewHostnameServiceClient(o.Conn)
	answer, err := api.Drain(ctx, &hostnamepb.DrainRequest{Held: true}, client.Waits(protocol.HeldDrainTimeout))
	if err != nil {
		return fmt.Errorf("wait for the open requests: %w", err)
	}
	if left := answer.GetRequests(); left > 0 {
		o.Printf("Warning: %s did not end within %s\n", amount.Count(left, "request"), protocol.HeldDrainTimeout)
	}
	for _, run := range o.runningSchedules(ctx, o.AppRef("")) {
		o.warnOfRun(run)
	}
	return nil
}
