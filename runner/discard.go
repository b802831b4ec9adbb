package runner

import (
	"cmp"
	"context"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/logspb"
	"waypoint/runner/job"
	"waypoint/runner/plugin"
)

const (
	failedShown    = 3  // for how many failed instances the last lines are shown
	lastLines      = 20 // how many lines are shown for each of these instances
	logsTimeout    = 5 * time.Second
	discardTimeout = 2 * time.Minute // the limit for cleaning up after a deployment that has failed
)

// showLastLines prints the last lines of the instances because of which a deployment has failed. If those lines
// tell of a kill for lack of memory, it returns the result of memoryShortage.
func showLastLines(ctx context.Context, o *operation, d *deploymentpb.Deployment, instances []instance) string {
	shortage := ""
	wantsPID1, isRecorded := false, false
	for _, i := range instances[:min(len(instances), failedShown)] {
		text := strings.TrimRight(lastOutput(ctx, o, i, lastLines), "\n")
		if text != "" {
			o.Printf("last lines of %s:\n  | %s\n", i.name, strings.ReplaceAll(text, "\n", "\n  | "))
		}
		// The first crash has the cause. A later instance may only just have begun.
		if o.Spec.UpdatesImages() && !isRecorded {
			isRecorded = text != ""
			o.UpdateStage(jobpb.OutputStage, d.GetApp().GetApp(), jobpb.StageState_STAGE_STATE_SUCCEEDED, beforeRestart(text))
		}
		wantsPID1 = wantsPID1 || asksForPID1(text)
		shortage = cmp.Or(shortage, memoryShortage(text))
	}
	if wantsPID1 && d.GetEntrypoint() {
		o.Printf("the command seems to run only as PID 1, and that is Waypoint's entrypoint: "+
			"set %s=1 in the static environment of app %q\n", plugin.EnvYield, d.GetApp().GetApp())
	}
	return shortage
}

// beforeRestart returns the lines up to the last crash after which the entrypoint has started the app again. A notification
// has room only for their end, and the next run may only just have begun.
func beforeRestart(output string) string {
	const restartLine = "\nthe command exited with code "
	if at := strings.LastIndex(output, restartLine); at > 0 {
		return output[:at]
	}
	return output
}

// asksForPID1 reports whether a program has complained that it is not the first process. It returns false if the
// entrypoint of release 0.2, which an image may contain, has explained the complaint already.
func asksForPID1(output string) bool {
	complaint := regexp.MustCompile(`(?i)\b(only|must|unless|needs?|requires?)\b.{0,30}\b(pid ?|process (no\.? )?)1\b`)
	return complaint.MatchString(output) && !strings.Contains(output, "disable_entrypoint")
}

// lastOutput returns the last lines of an instance, as far as the cluster still has them. For an instance that the
// cluster does not know, it returns the lines from the platform.
func lastOutput(ctx context.Context, o *operation, i instance, lines uint32) string {
	if i.id == "" {
		return i.output
	}
	ctx, cancel := context.WithTimeout(ctx, logsTimeout)
	defer cancel()
	stream, err := o.logs.Stream(ctx, &logspb.StreamRequest{InstanceId: i.id, Tail: lines})
	if err != nil {
		return ""
	}
	var text strings.Builder
	for {
		answer, err := stream.Recv()
		if err != nil {
			if !errors.Is(err, io.EOF) {
				o.Printf("read the output of instance %s: %v\n", shortID(i.id), err)
			}
			return text.String()
		}
		for _, batch := range answer.GetBatches() {
			for _, line := range batch.GetLines() {
				text.Write(line.GetData())
				if !line.GetPartial() {
					text.WriteByte('\n')
				}
			}
		}
	}
}

// discard destroys a failed deployment, even if the job was canceled, unless the user wants to keep it. If the serving
// deployment was stopped for the failed deployment, it is started again, on its own files if these may return.
func (s *deployStage) discard(ctx context.Context, d *deploymentpb.Deployment) {
	if s.attempt.isHeld() {
		return // The serving deployment must not start before the revert has returned its data.
	}
	var mixed error
	if s.replaced && s.checkpoint != nil {
		var hasReturned bool
		hasReturned, mixed = returnFiles(context.WithoutCancel(ctx), s.deployment(d))
		if hasReturned {
			s.checkpoint.returned.Store(s.app.Name, true)
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	if s.Spec.GetKeepFailed() {
		s.Printf("v%d is kept; remove it with: waypoint destroy -app=%s -deployment=v%d\n",
			d.GetSequence(), d.GetApp().GetApp(), d.GetSequence())
	} else if err := s.deployment(d).destroy(ctx); err != nil {
		s.Printf("destroy v%d: %v; try again with: waypoint destroy -app=%s -deployment=v%d\n",
			d.GetSequence(), err, d.GetApp().GetApp(), d.GetSequence())
	}

	// The failed version may have used up that time for its stop, and the serving one must return all the same.
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	serving := s.serving(ctx)
	switch {
	case serving == nil || serving.IsOver():
	case mixed != nil:
		s.Printf("v%d stays stopped: %v\n", serving.GetSequence(), mixed)
	case s.replaced:
		s.deployment(serving).startAgain(ctx)
	default:
		s.Printf("v%d still serves\n", serving.GetSequence())
	}
}

// discardUnreleased discards the deployment unless its release has begun, because the release may have directed traffic
// to it.
func (s *deployStage) discardUnreleased(ctx context.Context, d *deploymentpb.Deployment) {
	listing, cancel := job.RecordContext(ctx)
	defer cancel()
	answer, err := s.deployments.ListReleases(listing, &deploymentpb.ListReleasesRequest{App: s.ref()})
	begun := slices.ContainsFunc(answer.GetReleases(), func(r *deploymentpb.Release) bool {
		return r.GetDeploymentId() == d.GetId()
	})
	if err == nil && !begun {
		s.discard(ctx, d)
	}
}

// serving returns the deployment that gets the app's traffic, or nil.
func (s *deployStage) serving(ctx context.Context) *deploymentpb.Deployment {
	answer, err := s.deployments.Status(ctx, &deploymentpb.StatusRequest{App: s.ref()})
	if err != nil || len(answer.GetApps()) == 0 {
		return nil
	}
	if d := answer.GetApps()[0].GetReleased(); d.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED {
		return d
	}
	return nil
}
