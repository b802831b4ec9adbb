package runner

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"waypoint/api/checkpointpb"
	"waypoint/api/jobpb"
	"waypoint/client"
	"waypoint/runner/data"
	"waypoint/runner/job"
	"waypoint/runner/projectfile"
)

// This file gives an "up" that is not atomic a way back.

// upCheckpointLimit is how long a checkpoint can delay a deployment, which may be the one that repairs the site.
const upCheckpointLimit = 45 * time.Second

// upCheckpoint is the checkpoint that an "up" or a "deploy" takes before its first change.
type upCheckpoint struct {
	once  sync.Once
	taken *checkpointpb.Checkpoint // nil if the job has none
	// lastGoodID names that checkpoint or, if jobs before this one have failed, the one from before the first of them.
	lastGoodID string
}

// withWayBack runs a job's deployments. If they fail, it says what has changed, and how to undo that.
func withWayBack(p *pipeline, deploy func() error) error {
	// The way back from an import is its old host. The checkpoint of a failed attempt would lack that host's later writes.
	if isAtomic(p) || p.Spec.GetRehearsal() || p.Spec.GetImport() != nil {
		return deploy()
	}
	p.checkpoint = &upCheckpoint{}
	err := deploy()
	if err == nil {
		return nil
	}
	p.attempt.mu.Lock()
	defer p.attempt.mu.Unlock()
	if text := describeAftermath(p.Log.Stages(), p.checkpoint); text != "" {
		return fmt.Errorf("%w; %s", err, text)
	}
	return err
}

// beforeChange takes the job's checkpoint at its first call, if the workspace has data. Further calls wait for that.
func beforeChange(ctx context.Context, p *pipeline) {
	if p.checkpoint == nil || !p.Registration.GetNeedsCheckpoint() {
		return
	}
	p.checkpoint.once.Do(func() {
		ctx, cancel := context.WithTimeout(ctx, upCheckpointLimit)
		defer cancel()
		_ = p.Stage(data.CheckpointStage, "", func() (string, error) { // It returns nil.
			request := &checkpointpb.TakeRequest{Fence: p.Fence}
			answer, err := checkpointpb.NewCheckpointServiceClient(p.Conn).Take(ctx, request, client.Waits(upCheckpointLimit))
			if err != nil {
				p.Printf("Warning: there is no backup from right before this job: %v\n", err)
				return "going on without one", nil
			}
			p.checkpoint.taken = answer.GetCheckpoint()
			p.checkpoint.lastGoodID = findLastGood(ctx, p, answer.GetCheckpoint())
			return "backup " + answer.GetCheckpoint().GetId(), nil
		})
	})
}

// findLastGood returns the ID of the newest checkpoint whose data no failed job has changed. If that is not known, it
// returns a placeholder.
func findLastGood(ctx context.Context, p *pipeline, taken *checkpointpb.Checkpoint) string {
	if !taken.GetKept().GetAfterFailure() {
		return taken.GetId()
	}
	request := &checkpointpb.ListRollbacksRequest{Project: taken.GetProject(), Workspace: taken.GetWorkspace()}
	answer, _ := checkpointpb.NewCheckpointServiceClient(p.Conn).ListRollbacks(ctx, request) // Only the advice depends on it.
	return cmp.Or(answer.Find("").GetCheckpoint().GetId(), "-before=VERSION")
}

// describeAftermath says what the stages of a failed job have changed, or returns "".
func describeAftermath(stages []job.StageState, u *upCheckpoint) string {
	c := u.taken
	var released, tried []string
	for _, s := range stages {
		switch {
		case s.GetName() == "deploy" && s.GetState() != jobpb.StageState_STAGE_STATE_SKIPPED:
			tried = append(tried, s.GetApp())
		case s.GetName() == "release" && s.GetState() == jobpb.StageState_STAGE_STATE_SUCCEEDED:
			tried = slices.DeleteFunc(tried, func(app string) bool { return app == s.GetApp() })
			released = append(released, s.GetApp()+" to "+s.GetMessage())
		}
	}
	var parts []string
	if len(released) > 0 {
		parts = append(parts, "the job has changed "+strings.Join(released, ", "))
	}
	if c == nil {
		return strings.Join(parts, "; ")
	}
	if len(tried) > 0 {
		parts = append(parts, "the new version of "+strings.Join(tried, ", ")+" may have changed data")
	}
	moment := "this job"
	if c.GetKept().GetAfterFailure() {
		moment = "the first of the failed jobs"
	}
	command := "waypoint restore"
	if c.GetWorkspace() != projectfile.DefaultWorkspace {
		command += " -workspace=" + c.GetWorkspace()
	}
	parts = append(parts, fmt.Sprintf("to go back to before %s, run %q", moment, command+" "+u.lastGoodID))
	return strings.Join(parts, "; ")
}
