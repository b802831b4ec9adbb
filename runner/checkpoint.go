package runner

import (
	"context"
	"fmt"
	"time"

	"waypoint/api/checkpointpb"
	"waypoint/client"
	"waypoint/errs"
	"waypoint/internal/task"
)

const (
	// failoverLimit is how long a checkpoint waits for a volume to get a writer, or for a database to get a primary.
	failoverLimit = time.Minute
	failoverPoll  = 3 * time.Second
	// checkpointLimit is as long as the client lets any call last.
	checkpointLimit = 5 * time.Minute
)

func checkpointAPI(o *operation) checkpointpb.CheckpointServiceClient {
	return checkpointpb.NewCheckpointServiceClient(o.Conn)
}

// takeCheckpoint is the stage that takes a checkpoint of the workspace which a job backs up, forks or updates.
func takeCheckpoint(ctx context.Context, o *operation) (c *checkpointpb.Checkpoint, err error) {
	err = o.Stage("take checkpoint", "", func() (string, error) {
		c, err = askForCheckpoint(ctx, o)
		if err != nil {
			return "", err
		}
		for _, reason := range c.GetInexact() {
			o.Printf("Warning: the data is not all of one instant: %s.\n", reason)
		}
		if c.GetPause() == nil {
			return "no app was paused", nil
		}
		return fmt.Sprintf("the apps were paused for %s", c.GetPause().AsDuration().Round(time.Millisecond)), nil
	})
	return c, err
}

func askForCheckpoint(ctx context.Context, o *operation) (*checkpointpb.Checkpoint, error) {
	ctx, cancel := context.WithTimeout(ctx, checkpointLimit)
	defer cancel()
	deadline := time.Now().Add(failoverLimit)
	for {
		isLast := time.Now().After(deadline)
		request := &checkpointpb.TakeRequest{Fence: o.Fence, SkipBroken: isLast && o.Spec.BacksUpWorkspace()}
		answer, err := checkpointAPI(o).Take(ctx, request, client.Waits(checkpointLimit))
		if !errs.Is(err, errs.Conflict) || isLast || task.Sleep(ctx, failoverPoll) != nil {
			return answer.GetCheckpoint(), err
		}
	}
}
