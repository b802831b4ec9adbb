package jobs

import (
	"context"
	"sync"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent/leader"
	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/task"
	"waypoint/internal/token"
)

// Assignment is a job and the runner that it goes to.
type Assignment struct {
	Job      *jobpb.Job
	RunnerID string
}

// inflight tracks the commands about jobs that have not been answered yet. It allows at most
// one command for each job.
type inflight struct {
	term   leader.Term
	sealer Sealer
	logger hclog.Logger
	done   chan struct{} // receives a value when a command has been answered
	tasks  sync.WaitGroup

	mu    sync.Mutex
	byJob map[string]Assignment // by job ID; the zero value stands for a command that is not an assignment
}

func newInflight(term leader.Term, sealer Sealer, logger hclog.Logger) *inflight {
	return &inflight{
		term:   term,
		sealer: sealer,
		logger: logger,
		done:   make(chan struct{}, 1),
		byJob:  map[string]Assignment{},
	}
}

// assignments returns the jobs that are being assigned, by id.
func (f *inflight) assignments() map[string]Assignment {
	f.mu.Lock()
	defer f.mu.Unlock()
	assignments := make(map[string]Assignment, len(f.byJob))
	for id, a := range f.byJob {
		if a.Job != nil {
			assignments[id] = a
		}
	}
	return assignments
}

// assign assigns a job to a runner, with a credential for this attempt.
func (f *inflight) assign(ctx context.Context, a Assignment) {
	secret := token.New()
	sealed, err := f.sealer.Seal(secret[:], state.JobCredentialAAD(a.Job.GetId()), "")
	if err != nil {
		f.logger.Error("cannot encrypt the credential of a job", "job", a.Job.GetId(), "error", err)
		return
	}
	assign := &commandpb.JobAssign{
		Id:         a.Job.GetId(),
		RunnerId:   a.RunnerID,
		Credential: &jobpb.Credential{SecretHash: secret.Hash(), SealedSecret: sealed},
	}
	f.start(ctx, a.Job.GetId(), a, &commandpb.Command{Kind: &commandpb.Command_JobAssign{JobAssign: assign}})
}

// start sends a command about a job in the background. It sends nothing and returns false while a
// command about the same job, or too many other commands, are unanswered.
func (f *inflight) start(ctx context.Context, job string, a Assignment, cmd *commandpb.Command) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, busy := f.byJob[job]; busy || len(f.byJob) >= maxInflight {
		return false
	}
	f.byJob[job] = a
	f.tasks.Go(func() {
		f.apply(ctx, cmd)
		f.mu.Lock()
		delete(f.byJob, job)
		f.mu.Unlock()
		task.Wake(f.done)
	})
	return true
}

// apply applies a command once. A refusal means that the job has changed since the state was read.
// After any other failure apply pauses, so that the job is not tried again at once.
func (f *inflight) apply(ctx context.Context, cmd *commandpb.Command) {
	_, err := f.term.Apply(ctx, cmd)
	switch errs.KindOf(err) {
	case errs.Conflict, errs.NotFound, errs.AlreadyExists:
		return
	}
	if err == nil || ctx.Err() != nil {
		return
	}
	f.logger.Warn("cannot apply a command: retrying", "command", cmd.String(), "error", err)
	_ = task.Sleep(ctx, retryPause)
}

// wait waits until all commands were answered.
func (f *inflight) wait() { f.tasks.Wait() }
