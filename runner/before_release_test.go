package runner_test

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/execpb"
	"waypoint/api/jobpb"
)

// tasks is the exec service of a node whose instances run every command with the same
// exit code.
type tasks struct {
	execpb.UnimplementedExecServer
	mu     sync.Mutex
	code   int32
	opened []*execpb.Open
}

func (s *tasks) Register(r grpc.ServiceRegistrar) { execpb.RegisterExecServer(r, s) }

func (s *tasks) Start(stream execpb.Exec_StartServer) error {
	in, err := stream.Recv()
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.opened = append(s.opened, in.GetOpen())
	return errors.Join(
		stream.Send(&execpb.Output{Kind: &execpb.Output_Stdout{Stdout: []byte("migrating\n")}}),
		stream.Send(&execpb.Output{Kind: &execpb.Output_Exit{Exit: &execpb.Exit{Code: s.code}}}),
	)
}

func (s *tasks) exitWith(code int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.code = code
}

func (s *tasks) runs() []*execpb.Open {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.opened
}

func TestTaskRunsOnceBeforeTheRelease(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project("  before_release = [\"rake\", \"db:migrate\"]\n" + deployApp)
	b.start(newPlatform().on("a"))
	id := b.submit(b.spec(jobpb.Operation_OPERATION_UP))
	seen := b.watch(0, id, nil)
	b.ended(id, jobpb.State_STATE_SUCCEEDED)
	first := b.deployments()[0]
	runs := b.tasks.runs()
	if len(runs) != 1 || strings.Join(runs[0].GetArgv(), " ") != "rake db:migrate" || runs[0].GetDeploymentId() != first.GetId() ||
		runs[0].GetJobId() != id || runs[0].GetJobAttempt() != 1 {
		t.Errorf("runs are %v", runs)
	}
	if !strings.Contains(seen.text, "migrating\n") {
		t.Errorf("the output lacks that of the task: %s", seen.text)
	}

	b.tasks.exitWith(3)
	job := b.ended(b.submit(b.spec(jobpb.Operation_OPERATION_UP)), jobpb.State_STATE_FAILED)
	if want := `release web: before_release: ["rake" "db:migrate"] exited with code 3`; job.GetError() != want {
		t.Errorf("error is %q, want %q", job.GetError(), want)
	}
	if left := b.deployments(); b.serving() != 1 || len(left) != 1 {
		t.Errorf("after a failed task v%d serves, and there are %v", b.serving(), left)
	}
	job, output := b.failedUp(true)
	if left := b.deployments(); len(left) != 2 || !strings.Contains(output, "v3 is kept") {
		t.Errorf("with -keep-failed there are %v after %q; the output is\n%s", left, job.GetError(), output)
	}

	spec := b.spec(jobpb.Operation_OPERATION_RELEASE)
	spec.DeploymentIds = []string{first.GetId()}
	b.ended(b.submit(spec), jobpb.State_STATE_SUCCEEDED)
	if runs := b.tasks.runs(); len(runs) != 3 {
		t.Errorf("the task ran again for a deployment that was released before: %v", runs)
	}
}
