package runner

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/headtail"
	"waypoint/internal/shorten"
)

const (
	maxReports    = 256       // stages of one attempt that wait to be recorded
	maxStage      = 16 << 10  // bytes of a stage
	maxFailure    = 4 << 10   // bytes of the error of an attempt
	maxStoredZstd = 448 << 10 // compressed output that is stored: it must fit into a log entry
)

// work is an attempt that a runner works on, as far as its stream knows. Fields
// are guarded by the attachment's mu.
type work struct {
	workKey
	buf       *headtail.Buffer
	verified  bool           // the state says that it is this runner's; until then reports wait
	reports   []*runnerpb.Up // that wait for that
	finishing bool           // the runner has reported the end, and gets an answer to that
	canceled  bool           // the runner was told that a user canceled it
}

// isOver reports whether an attempt has ended or was replaced by a newer one. It is
// not over if the state does not have it yet: this node may lag behind the one
// that handed it out.
func isOver(job *jobpb.Job, a workKey) bool {
	return job.GetAttempt() > a.number ||
		job.GetAttempt() == a.number && job.GetState() != jobpb.State_STATE_RUNNING
}

// handOut compares the jobs in the state with what the runners work on, whenever
// jobs change or a runner attaches.
func (r *Registry) handOut(ctx context.Context) error {
	for {
		watch := state.NewWatchSet()
		watch.Also(r.attached)
		tx := r.cfg.Node.Store.Read().Watch(watch)
		jobs := map[string][]*jobpb.Job{} // by runner
		for _, job := range tx.Jobs(state.JobFilter{States: []jobpb.State{jobpb.State_STATE_RUNNING}}) {
			jobs[job.GetRunnerId()] = append(jobs[job.GetRunnerId()], job)
		}
		streams := r.streams.All()
		now := r.cfg.Node.Store.Read() // without a watch on each single job
		for _, s := range streams {
			s.sync(now, jobs[s.row.GetId()])
		}
		r.removeOutputs(now)
		if err := watch.Wait(ctx); err != nil {
			return err
		}
	}
}

// sync hands the runner the jobs that the state has assigned to it, and cancels
// work that is not the runner's anymore.
func (s *attachment) sync(tx *state.Tx, jobs []*jobpb.Job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, job := range jobs {
		s.assign(tx, job)
	}
	for a, w := range s.works {
		job := tx.Job(a.job)
		reassigned := job.GetState() == jobpb.State_STATE_RUNNING && job.GetAttempt() == a.number &&
			job.GetRunnerId() != s.row.GetId()
		if isOver(job, a) || reassigned || w.verified && job == nil {
			s.abandon(w)
		}
	}
}

// assign hands a running job to the runner, unless it works on that already. The
// caller holds mu.
func (s *attachment) assign(tx *state.Tx, job *jobpb.Job) {
	a := workKey{job.GetId(), job.GetAttempt()}
	w := s.works[a]
	if w == nil {
		w = &work{workKey: a, buf: s.registry.output(a), verified: true}
		s.works[a] = w
		assign, err := s.registry.assignment(tx, job)
		if err != nil {
			s.record(w, &runnerpb.Up{Kind: &runnerpb.Up_Finish{Finish: &runnerpb.Finish{
				Fence: a.fence(), State: jobpb.State_STATE_FAILED, Error: err.Error(),
			}}})
			return
		}
		s.push(&runnerpb.Down{Kind: &runnerpb.Down_Assign{Assign: assign}})
	}
	if !w.verified {
		buf := s.registry.output(a)
		copyOutput(buf, w.buf)
		w.buf, w.verified = buf, true
		for _, up := range w.reports {
			s.record(w, up)
		}
		w.reports = nil
	}
	if job.GetCancelRequested() && !w.canceled {
		w.canceled = true
		s.cancel(a, "canceled by user")
	}
}

// abandon forgets work that is not the runner's anymore, and cancels it. A runner
// that has reported the end gets the answer to that instead. The caller holds mu.
func (s *attachment) abandon(w *work) {
	delete(s.works, w.workKey)
	switch {
	case !w.finishing:
		s.cancel(w.workKey, "stale attempt")
	case !w.verified:
		s.answerFinish(w.workKey, "the attempt is over")
	}
}

func (s *attachment) cancel(a workKey, reason string) {
	s.push(&runnerpb.Down{Kind: &runnerpb.Down_Cancel{Cancel: &runnerpb.Cancel{Fence: a.fence(), Reason: reason}}})
}

func (s *attachment) answerFinish(a workKey, failure string) {
	s.push(&runnerpb.Down{Kind: &runnerpb.Down_Finished{Finished: &runnerpb.Finished{Fence: a.fence(), Error: failure}}})
}

func (s *attachment) addOutput(out *runnerpb.Output) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.works[keyOf(out.GetFence())]; w != nil {
		w.buf.WriteAt(out.GetData(), out.GetOffset())
	}
}

// report handles a stage or the end of an attempt.
func (s *attachment) report(a workKey, up *runnerpb.Up) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.works[a]
	switch {
	case w == nil:
		if up.GetFinish() != nil {
			s.answerFinish(a, "the attempt is over")
		}
		return nil
	case len(w.reports)+s.registry.recorder.Waiting(s.recordKey(w)) >= maxReports:
		return errs.New(errs.Exhausted, "runner session: %d stages of job %s wait to be recorded", maxReports, a.job)
	}
	w.finishing = w.finishing || up.GetFinish() != nil
	if w.verified {
		s.record(w, up)
	} else {
		w.reports = append(w.reports, up)
	}
	return nil
}

// recordKey is what the recorder orders the reports of an attempt by.
func (s *attachment) recordKey(w *work) string {
	return fmt.Sprintf("%s/%d/%d", w.job, w.number, s.row.GetGeneration())
}

// record records a stage, or the end, which it then answers.
func (s *attachment) record(w *work, up *runnerpb.Up) {
	if stage := up.GetStage(); stage != nil {
		if proto.Size(stage) > maxStage {
			return
		}
		s.registry.recorder.Add(s.recordKey(w), &commandpb.Command{Kind: &commandpb.Command_JobStage{
			JobStage: &commandpb.JobStage{Fence: w.fence(), Stage: stage.GetStage()},
		}}, nil)
		return
	}
	finish := up.GetFinish()
	cmd := &commandpb.JobFinish{
		Fence: w.fence(), State: finish.GetState(), Error: shorten.Prefix(finish.GetError(), maxFailure),
		OutputZstd: finish.GetOutputZstd(), OutputBytes: finish.GetOutputBytes(), OutputTruncated: finish.GetOutputTruncated(),
	}
	err := s.registry.sealTokens(cmd)
	if err != nil {
		s.registry.cfg.Node.Logger.Warn("cannot store the output of a job", "job", w.job, "error", err)
	}
	if err != nil || len(cmd.OutputZstd) > maxStoredZstd {
		cmd.OutputZstd, cmd.OutputTruncated = nil, true
	}
	s.registry.recorder.Add(s.recordKey(w), &commandpb.Command{Kind: &commandpb.Command_JobFinish{JobFinish: cmd}}, func(err error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.works, w.workKey)
		failure := ""
		if err != nil {
			failure = err.Error()
		}
		s.answerFinish(w.workKey, failure)
	})
}
