package runner

import (
	"context"
	"fmt"
	"time"

	"waypoint/api/hostnamepb"
	"waypoint/api/updatepb"
	"waypoint/client"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/protocol"
	"waypoint/runner/job"
)

// uploadLimit is how long an update waits for the uploads that have begun before it.
const uploadLimit = 10 * time.Minute

// beginHold records the job's update, as soon as no upload runs in its workspace. The apps serve until then.
func beginHold(ctx context.Context, o *operation) (err error) {
	isAnnounced := false
	hasAnswer := func() bool {
		_, err = advanceUpdate(ctx, o, updatepb.Step_STEP_BEGIN)
		awaitsUpload := errs.Is(err, errs.Exhausted)
		if awaitsUpload && !isAnnounced {
			isAnnounced = true
			o.Printf("waiting for up to %s: %v\n", amount.Span(uploadLimit), err)
		}
		return !awaitsUpload
	}
	job.WaitUntil(ctx, uploadLimit, hasAnswer, job.Every(time.Second))
	return err
}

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
