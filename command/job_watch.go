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
	// The pause before a broken stream is opened again grows from minStreamPause to maxStreamPause.
	minStreamPause = 50 * time.Millisecond
	maxStreamPause = 2 * time.Second
	// streamRetryLimit is how long after the last message a command tries to resume a broken stream on any node.
	// Electing a new leader takes a fraction of this time.
	streamRetryLimit = 2 * time.Minute
)

// jobWatcher receives the updates of a job and resumes broken streams.
type jobWatcher struct {
	api     jobpb.JobServiceClient
	cc      cli.Conn
	updates chan<- *jobpb.WatchResponse
	id      string
	attempt uint32 // the attempt of the job to which the output so far belongs
	offset  uint64 // how many bytes of that attempt's output have been received
	ended   bool   // the last update has said that the job has ended
}

// run sends the job's updates to the channel until the job has ended and all of its output is sent.
func (w *jobWatcher) run(ctx context.Context) error {
	policy := resume.Policy{MinPause: minStreamPause, MaxPause: maxStreamPause, Limit: streamRetryLimit, Retry: w.retry}
	if err := policy.Run(ctx, w.readStream); err != nil {
		return cmp.Or(context.Cause(ctx), fmt.Errorf("watch job %s: %w", w.id, err))
	}
	return nil
}

// retry reports whether to continue with another server.
func (w *jobWatcher) retry(err error) bool {
	if !cli.StreamBroken(err) {
		return false
	}
	w.cc.Avoid(w.cc.Current())
	return true
}

// readStream reads one stream to its end.
func (w *jobWatcher) readStream(ctx context.Context, progress func()) error {
	stream, err := w.api.Watch(ctx, &jobpb.WatchRequest{Id: w.id, Attempt: w.attempt, OutputOffset: w.offset})
	if err != nil {
		return err
	}
	err = resume.Each(stream.Recv, func(u *jobpb.WatchResponse) error {
		progress()
		w.dropSeen(u)
		select {
		case w.updates <- u:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	if err == nil && !w.ended {
		return errs.New(errs.Unavailable, "the stream ended before the job did")
	}
	return err
}

// dropSeen removes output from an update that was already received, and advances
// the offset.
func (w *jobWatcher) dropSeen(u *jobpb.WatchResponse) {
	if u.GetJob() != nil {
		w.ended = ended(u.GetJob())
	}
	if len(u.GetOutput()) == 0 {
		return
	}
	if u.GetAttempt() != w.attempt {
		w.attempt = u.GetAttempt()
		w.offset = 0
	}
	if u.GetOutputOffset() < w.offset {
		seen := min(w.offset-u.GetOutputOffset(), uint64(len(u.GetOutput())))
		u.Output = u.GetOutput()[seen:]
		u.OutputOffset += seen
	}
	w.offset = u.GetOutputOffset() + uint64(len(u.GetOutput()))
}

// interruptHandler is called for each interrupt while a job is shown, with the number of interrupts so far. It is
// also called, with count 1, when the user is gone. It prints messages with notify. If it returns an error, the
// command stops showing the job.
type interruptHandler func(count int, notify func(text string)) error

// jobView shows a job until it has ended.
type jobView struct {
	env       *cli.Env
	cc        cli.Conn
	id        string
	json      bool
	runner    <-chan error // receives the result of the local runner; nil without one
	interrupt interruptHandler

	out    *userOutput
	screen *output.Job
	last   *jobpb.Job
	cut    []byte // with -json: the first bytes of a character at the end of the output so far
}

// run shows the job until it has ended, and returns its final state.
func (v *jobView) run(ctx context.Context) (*jobpb.Job, error) {
	ctx, cancel := context.WithCancel(ctx)
	// While SIGPIPE is caught, writing to a closed pipe returns an error instead of ending the process.
	signals, stopSignals := v.env.Signals(append(jobSignals(), syscall.SIGPIPE)...)
	defer stopSignals()
	v.out = newUserOutput(v.env.Stdout)
	live := !v.json && v.env.Style(v.env.Stdout).On // The spinner needs escape codes.
	v.screen = output.NewJob(v.out, v.env.Style(v.env.Stdout), live, v.env.Now)
	defer v.screen.Close()

	updates := make(chan *jobpb.WatchResponse)
	result := make(chan error, 1)
	go func() {
		watcher := &jobWatcher{api: jobpb.NewJobServiceClient(v.cc), cc: v.cc, updates: updates, id: v.id}
		result <- watcher.run(ctx)
	}()
	watcherDone, err := v.loop(updates, result, signals, live)
	cancel()
	if !watcherDone {
		<-result
	}
	return v.last, err
}

// loop shows updates until the watcher sends its result or something fails. watcherDone reports whether loop has
// received that result.
func (v *jobView) loop(
	updates <-chan *jobpb.WatchResponse, result <-chan error, signals <-chan os.Signal, live bool,
) (watcherDone bool, err error) {
	var ticks <-chan time.Time
	if live {
		ticks = time.Tick(120 * time.Millisecond)
	}
	gone := v.out.gone
	interrupts := 0
	for {
		select {
		case u := <-updates:
			if err := v.show(u); err != nil {
				return false, err
			}
		case err := <-result:
			return true, err
		case <-ticks:
			v.screen.Tick()
		case s := <-signals:
			switch s {
			case syscall.SIGPIPE:
				// Connections to the cluster raise this signal too, so it does not mean that the user is gone.
			case syscall.SIGHUP:
				v.out.markGone()
			default:
				interrupts++
				if err := v.interrupt(interrupts, v.notify); err != nil {
					return false, err
				}
			}
		case <-gone:
			gone = nil
			if err := v.interrupt(1, v.notify); err != nil {
				return false, err
			}
		case err := <-v.runner:
			return false, fmt.Errorf("the local runner stopped before the job ended: %w", err)
		}
	}
}

// notify prints a message for the user; with -json to standard error.
func (v *jobView) notify(text string) {
	if v.json {
		fmt.Fprintln(v.env.Stderr, text)
		return
	}
	v.screen.Notice(text)
}

func (v *jobView) show(u *jobpb.WatchResponse) error {
	if u.GetJob() != nil {
		v.last = u.GetJob()
	}
	if v.json {
		v.joinRune(u)
		if u.GetJob() == nil && len(u.GetOutput()) == 0 {
			return nil
		}
		return output.MessageLine(v.out, u)
	}
	// The output belongs to the stage that was running when it arrived, so print
	// it before the new state of the job.
	v.screen.Output(u.GetOutput())
	if u.GetJob() != nil {
		v.screen.Update(u.GetJob())
	}
	return nil
}

// joinRune moves a character that is split between two updates to the second update.
func (v *jobView) joinRune(u *jobpb.WatchResponse) {
	if len(u.GetOutput()) == 0 {
		return
	}
	if u.GetOutputOffset() >= uint64(len(v.cut)) { // Otherwise a new attempt has begun, and its output starts over.
		u.Output = append(v.cut, u.GetOutput()...)
		u.OutputOffset -= uint64(len(v.cut))
	}
	whole, rest := output.CutRune(u.GetOutput())
	u.Output = whole
	v.cut = slices.Clone(rest)
}

// jobError returns an error if the job did not succeed.
func jobError(j *jobpb.Job) error {
	what := j.GetSpec().Label()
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
		Help: `For a job that has finished, it shows the stored output. The exit code is 0 if the job succeeds,
otherwise 1. Ctrl-C leaves the job running.`,
		Examples: `waypoint job watch 01J9ZQ6V8N0000000000000000`,
		Flags:    f,
		Complete: f.FromCluster(jobIDs()),
		Signals:  true,
		Run: cli.WithOneArg("job ID", func(ctx context.Context, env *cli.Env, id string) error {
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				view := &jobView{env: env, cc: cc, id: id, json: conn.JSON, interrupt: detachOnInterrupt(id)}
				job, err := view.run(ctx)
				if err != nil {
					return err
				}
				return jobError(job)
			})
		}),
	}
}

// detachOnInterrupt handles interrupts of a command that only watches the job.
func detachOnInterrupt(id string) interruptHandler {
	return func(int, func(string)) error {
		return errs.New(errs.Canceled,
			`interrupted; the job is still running: follow it with "waypoint job watch %s", `+
				`stop it with "waypoint job cancel %s"`, id, id)
	}
}

// jobSignals returns the signals on which a command that runs a job cancels the job and exits. SIGHUP, which says
// that the terminal or SSH connection has ended, is among them unless the command was started with nohup.
func jobSignals() []os.Signal {
	all := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		all = append(all, syscall.SIGHUP)
	}
	return all
}
