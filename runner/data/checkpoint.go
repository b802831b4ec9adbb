package data

import (
	"context"
	"fmt"
	"time"

	"waypoint/api/checkpointpb"
	"waypoint/client"
	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/runner/job"
)

const (
	// CheckpointStage is the name of the stage in which a job takes a checkpoint.
	CheckpointStage = "take backup"

	// failoverLimit is how long a checkpoint waits for a volume to get a writer, or for a database to get a primary.
	failoverLimit = time.Minute
	failoverPoll  = 3 * time.Second
	// checkpointLimit is as long as the client lets any call last.
	checkpointLimit = 5 * time.Minute
)

// TakeCheckpoint is the stage that takes a checkpoint of the workspace which a job backs up, forks or updates.
func TakeCheckpoint(ctx context.Context, j *job.Job) (c *checkpointpb.Checkpoint, err error) {
	err = j.Stage(CheckpointStage, "", func() (string, error) {
		c, err = askForCheckpoint(ctx, j)
		if err != nil {
			return "", err
		}
		for _, reason := range c.GetInexact() {
			j.Printf("Warning: the data is not all of one instant: %s.\n", reason)
		}
		if c.GetPause() == nil {
			return "no app was paused", nil
		}
		return fmt.Sprintf("the apps were paused for %s", c.GetPause().AsDuration().Round(time.Millisecond)), nil
	})
	return c, err
}

func askForCheckpoint(ctx context.Context, j *job.Job) (*checkpointpb.Checkpoint, error) {
	ctx, cancel := context.WithTimeout(ctx, checkpointLimit)
	defer cancel()
	deadline := time.Now().Add(failoverLimit)
	for {
		isForced := j.Spec.IsForcedRestore() // Its visitors wait.
		isLast := isForced || time.Now().After(deadline)
		request := &checkpointpb.TakeRequest{Fence: j.Fence, SkipBroken: isLast && (isForced || j.Spec.BacksUpWorkspace())}
		answer, err := checkpointpb.NewCheckpointServiceClient(j.Conn).Take(ctx, request, client.Waits(checkpointLimit))
		if !errs.Is(err, errs.Conflict) || isLast || task.Sleep(ctx, failoverPoll) != nil {
			return answer.GetCheckpoint(), err
		}
	}
}

// AwaitDurable waits until the job's checkpoint would survive the loss of any machine.
func AwaitDurable(ctx context.Context, j Job, c *checkpointpb.Checkpoint) error {
	if err := Databases(j).Archives().Secure(ctx, c); err != nil {
		return err
	}
	return j.copies().AwaitCopied(ctx, c)
}
