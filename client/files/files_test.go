package files

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/jobpb"
	"waypoint/errs"
)

// slowStart answers for an upload that stays queued until some time.
type slowStart struct {
	jobpb.JobServiceClient
	at      time.Time
	blocked bool
}

func (s slowStart) Get(context.Context, *jobpb.GetRequest, ...grpc.CallOption) (*jobpb.GetResponse, error) {
	job := &jobpb.Job{Spec: &jobpb.Spec{Operation: jobpb.Operation_OPERATION_VOLUME_FILES}}
	if time.Now().Before(s.at) {
		job.Waiting = "waiting"
		job.Blocked = s.blocked
	} else {
		job.Stages = []*jobpb.Stage{{Name: "files"}}
	}
	return &jobpb.GetResponse{Job: job}, nil
}

func TestAnUploadWaitsForAnUpdateButNotForARunner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := func(blocked bool) error {
			return job{api: slowStart{at: time.Now().Add(3 * startLimit), blocked: blocked}}.awaitStart(t.Context(), io.Discard)
		}
		if err := start(true); err != nil {
			t.Errorf("an upload behind an update gets %v", err)
		}
		if err := start(false); !errs.Is(err, errs.Unavailable) {
			t.Errorf("an upload without a runner gets %v", err)
		}
	})
}
