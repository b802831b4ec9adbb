package command

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"waypoint/api/jobpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/resume"
)

const (
	minStreamPause = 50 * time.Millisecond // until a broken stream is opened again
	maxStreamPause = 2 * time.Second
	// streamRetryLimit is how long after the last message a command tries to resume a
	// broken stream on any node. Electing a new leader takes a fraction of it.
	streamRetryLimit = 2 * time.Minute
)

// jobWatcher receives the updates of a job and resumes broken streams.
type jobWatcher struct {
	api     jobpb.JobServiceClient
	cc      cli.Conn
	updates chan<- *jobpb.WatchResponse
	id      string
	attempt uint32
	offset  uint64
	ended   bool
}

// run sends to updates until the job has ended and all of its output is sent.
func (f *jobWatcher) run(ctx context.Context) error {
	policy := resume.Policy{MinPause: minStreamPause, MaxPause: maxStreamPause, Limit: streamRetryLimit, Retry: f.retry}
	if err := policy.Run(ctx, f.readStream); err != nil {
		return cmp.Or(context.Cause(ctx), fmt.Errorf("watch job %s: %w", f.id, err))
	}
	return nil
}

// retry reports whether to continue with another server.
func (f *jobWatcher) retry(err error) bool {
	if !cli.StreamBroken(err) {
		return false
	}
	f.cc.Avoid(f.cc.Current())
	return true
}

// readStream reads one stream to its end.
func (f *jobWatcher) readStream(ctx context.Context, progress func()) error {
	stream, err := f.api.Watch(ctx, &jobpb.WatchRequest{Id: f.id, Attempt: f.attempt, OutputOffset: f.offset})
	if err != nil {
		return err
	}
	err = resume.Each(stream.Recv, func(u *jobpb.WatchResponse) error {
		progress()
		f.dropSeen(u)
		select {
		case f.updates <- u:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	if err == nil && !f.ended {
		return errs.New(errs.Unavailable, "the stream ended before the job did")
	}
	return err
}

// dropSeen removes output from an update that was already received, and advances
// the offset.
func (f *jobWatcher) dropSeen(u *jobpb.WatchResponse) {
	if u.GetJob() != nil {
		f.ended = ended(u.GetJob())
	}
	if len(u.GetOutput()) == 0 {
		return
	}
	if u.GetAttempt() != f.attempt {
		f.attempt, f.offset = u.GetAttempt(), 0
	}
	if seen := f.offset - min(f.offset, u.GetOutputOffset()); seen > 0 {
		seen = min(seen, uint64(len(u.GetOutput())))
		u.Output = u.GetOutput()[seen:]
		u.OutputOffset += seen
	}
	f.offset = u.GetOutputOffset() + uint64(len(u.GetOutput()))
}

// jobView shows a job until it has ended.
type jobView struct {
	env    *cli.Env
	cc     cli.Conn
	id     string
	json   bool
	runner <-chan error // receives the result of the local runner; nil without one
	// interrupt is called for each signal, and with count 1 when the user is gone; an error ends run.
	interrupt func(count int, notify func(text string)) error

	out    *audience
	screen *output.Job
	last   *jobpb.Job
	cut    []byte // with json: the beginning of a character at the end of the output so far
}

// run shows the job until it has ended, and returns its final state.
func (w *jobView) run(ctx context.Context) (*jobpb.Job, error) {
	ctx, cancel := context.WithCancel(ctx)
	// With SIGPIPE, writing to a closed pipe is an error and does not end the process.
	signals, stopSignals := w.env.Signals(append(jobSignals(), syscall.SIGPIPE)...)
	defer stopSignals()
	w.out = newAudience(w.env.Stdout)
	live := !w.json && w.env.Style(w.env.Stdout).On // the spinner needs escape codes
	w.screen = output.NewJob(w.out, w.env.Style(w.env.Stdout), live, w.env.Now)
	defer w.screen.Close()

	updates := make(chan *jobpb.WatchResponse)
	result := make(chan error, 1)
	go func() {
		f := &jobWatcher{api: jobpb.NewJobServiceClient(w.cc), cc: w.cc, updates: updates, id: w.id}
		result <- f.run(ctx)
	}()
	err, received := w.loop(updates, result, signals, live)
	cancel()
	if !received {
		<-result
	}
	return w.last, err
}

// loop shows updates. received means that the value of result has been received.
func (w *jobView) loop(updates <-chan *jobpb.WatchResponse, result <-chan error, signals <-chan os.Signal, live bool) (err error, received bool) {
	var ticks <-chan time.Time
	if live {
		ticker := time.NewTicker(120 * time.Millisecond)
		defer ticker.Stop()
		ticks = ticker.C
	}
	gone := w.out.gone
	for count := 1; ; {
		select {
		case u := <-updates:
			if err := w.show(u); err != nil {
				return err, false
			}
		case err := <-result:
			return err, true
		case <-ticks:
			w.screen.Tick()
		case s := <-signals:
			switch s {
			case syscall.SIGPIPE: // also of connections to the cluster
			case syscall.SIGHUP:
				w.out.leave()
			default:
				if err := w.interrupt(count, w.notify); err != nil {
					return err, false
				}
				count++
			}
		case <-gone:
			gone = nil
			if err := w.interrupt(1, w.notify); err != nil {
				return err, false
			}
		case err := <-w.runner:
			return fmt.Errorf("the local runner stopped before the job ended: %w", err), false
		}
	}
}

// notify prints a message for the user; with -json to standard error.
func (w *jobView) notify(text string) {
	if w.json {
		fmt.Fprintln(w.env.Stderr, text)
		return
	}
	w.screen.Notice(text)
}

func (w *jobView) show(u *jobpb.WatchResponse) error {
	if u.GetJob() != nil {
		w.last = u.GetJob()
	}
	if w.json {
		w.joinRune(u)
		if u.GetJob() == nil && len(u.GetOutput()) == 0 {
			return nil
		}
		return output.MessageLine(w.out, u)
	}
	// The output belongs to the stage that was running when it arrived, so print
	// it before the new state of the job.
	w.screen.Output(u.GetOutput())
	if u.GetJob() != nil {
		w.screen.Update(u.GetJob())
	}
	return nil
}

// joinRune moves a character that is split between two updates to the second one.
func (w *jobView) joinRune(u *jobpb.WatchResponse) {
	if len(u.GetOutput()) == 0 {
		return
	}
	if u.GetOutputOffset() >= uint64(len(w.cut)) { // not a new attempt
		u.Output = append(w.cut, u.GetOutput()...)
		u.OutputOffset -= uint64(len(w.cut))
	}
	whole, rest := output.CutRune(u.GetOutput())
	u.Output, w.cut = whole, slices.Clone(rest)
}

// jobError returns an error if the job did not succeed.
func jobError(j *jobpb.Job) error {
	what := j.GetSpec().Verb()
	if project := j.GetSpec().GetProject(); project != "" {
		what += " " + project
	}
	if host := j.GetSpec().GetLostMachine(); host != "" {
		what = "remove " + host
	}
	switch j.GetState() {
	case jobpb.State_STATE_SUCCEEDED:
		return nil
	case jobpb.State_STATE_CANCELED:
		return errs.New(errs.Canceled, "%s: %s (job %s)", what, cmp.Or(j.GetError(), "the job was canceled"), j.GetId())
	default:
		return errs.New(errs.Conflict, "%s: %s (job %s)", what, j.GetError(), j.GetId())
	}
}

func jobWatchCommand() *cli.Command {
	f := cli.NewFlags()
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Follow a job and its output",
		Args:     "ID",
		Help:     `For a job that has ended, it shows the stored output. The exit code is 0 if the job succeeds, otherwise 1. Ctrl-C leaves the job running.`,
		Examples: `waypoint job watch 01J9ZQ6V8N0000000000000000`,
		Flags:    f,
		Complete: f.FromCluster(jobIDs()),
		Signals:  true,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			id, err := cli.OneArg(args, "job ID")
			if err != nil {
				return err
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				w := &jobView{env: env, cc: cc, id: id, json: conn.JSON, interrupt: detachOnInterrupt(id)}
				job, err := w.run(ctx)
				if err != nil {
					return err
				}
				return jobError(job)
			})
		},
	}
}

// detachOnInterrupt handles interrupts of a command that only watches the job.
func detachOnInterrupt(id string) func(int, func(string)) error {
	return func(int, func(string)) error {
		return errs.New(errs.Canceled, "interrupted; the job is still running: follow it with \"waypoint job watch %s\", stop it with \"waypoint job cancel %s\"", id, id)
	}
}

// jobSignals returns the signals that end a command which runs a job, after it has canceled that. The end of
// its terminal or SSH connection is one, unless the command was started with nohup.
func jobSignals() []os.Signal {
	all := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		all = append(all, syscall.SIGHUP)
	}
	return all
}
