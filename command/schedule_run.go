package command

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"waypoint/api/schedulepb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/task"
)

const (
	runPoll = 300 * time.Millisecond
	// stopWait is how long "schedule stop" waits. The run of an instance that is gone ends after a minute.
	stopWait = 90 * time.Second
)

func scheduleRunCommand() *cli.Command {
	f := cli.NewFlags()
	var detach bool
	f.Bool(&detach, "detach", "do not wait for the run")
	conn := cli.CallFlags(f)
	run := withSchedule(f, conn, func(ctx context.Context, env *cli.Env, s namedSchedule) error {
		started, err := s.api.Start(ctx, &schedulepb.StartRequest{App: s.app, Name: s.name})
		if err != nil {
			return fmt.Errorf("start %s: %w", s.name, err)
		}
		sequence := started.GetRun().GetSequence()
		if detach {
			message := output.Linef(
				`Queued run %d of %s. Follow it with "waypoint schedule logs -follow -run=%[1]d %s".`, sequence, s.name)
			return conn.Show(env, started, message)
		}
		ended, err := s.print(ctx, env, sequence, true, conn.JSON)
		if err != nil {
			if !conn.JSON && !errs.Is(err, errs.NotFound) {
				fmt.Fprintf(env.Stderr, "Run %d goes on. End it with \"waypoint schedule stop %s\".\n",
					sequence, s.name)
			}
			return err
		}
		if ended.GetState() == schedulepb.State_STATE_SUCCEEDED {
			return nil
		}
		failed := errs.New(errs.Conflict, "schedule %s: %s", s.name, ended.Summary())
		if code := ended.GetExitCode(); code > 0 && code < 256 {
			return cli.WithExitCode(failed, int(code))
		}
		return failed
	})
	return &cli.Command{
		Synopsis: "Run the command of a schedule now",
		Args:     "NAME",
		Help: `The run is like one that is due: it has the schedule's timeout and overlap policy, and its result
counts in "waypoint status". The servers do the work, so it continues after Ctrl-C.

Standard output and standard error are printed together. The exit code is that of the command, or 1 if it could
not run.`,
		Examples: `waypoint schedule run report
			waypoint schedule run -detach -json report`,
		Flags:    f,
		Complete: f.FromCluster(scheduleNames),
		Run:      run,
	}
}

func scheduleLogsCommand() *cli.Command {
	f := cli.NewFlags()
	var sequence uint
	var follow bool
	f.Uint(&sequence, "run", 0, "the `number` of the run; default: the newest that has started")
	f.Bool(&follow, "follow", "keep printing until the run finishes")
	f.Alias("f", "follow")
	conn := cli.ReadFlags(f)
	run := withSchedule(f, conn, func(ctx context.Context, env *cli.Env, s namedSchedule) error {
		run, err := s.print(ctx, env, uint64(sequence), follow, conn.JSON)
		if err == nil && !conn.JSON {
			fmt.Fprintln(env.Stderr, output.Escape(s.name+": "+run.Summary()))
		}
		return err
	})
	return &cli.Command{
		Synopsis: "Print the output of a schedule's run",
		Args:     "NAME",
		Help: `The last 32 KiB of standard output and standard error are kept. The state of the run is
printed to standard error.`,
		Examples: `waypoint schedule logs report
			waypoint schedule logs -run=12 -json report`,
		Flags:    f,
		Complete: f.FromCluster(scheduleNames),
		Run:      run,
	}
}

// print prints the output of a run, and returns the run's last state. With follow, it keeps printing until the run
// ends. With asJSON, it prints only the last reply.
func (s namedSchedule) print(
	ctx context.Context, env *cli.Env, sequence uint64, follow, asJSON bool,
) (*schedulepb.Run, error) {
	req := &schedulepb.GetRunRequest{App: s.app, Name: s.name, Sequence: sequence}
	shownReason := ""
	for {
		reply, err := s.api.GetRun(ctx, req)
		if err != nil {
			return nil, fmt.Errorf("get the run: %w", err)
		}
		run := reply.GetRun()
		last := !follow || !run.GetState().Active()
		req.Sequence = run.GetSequence() // Stay with this run, even if a newer run starts.
		switch {
		case asJSON && last:
			return run, output.Message(env.Stdout, reply)
		case !asJSON:
			if reason := run.GetReason(); !last && reason != "" && reason != shownReason {
				shownReason = reason
				fmt.Fprintln(env.Stderr, output.Escape("Waiting: "+reason))
			}
			if reply.GetOmitted() > 0 {
				fmt.Fprintf(env.Stderr, "[%s of output were not kept]\n", amount.Bytes(reply.GetOmitted()))
			}
			_, err := io.WriteString(output.Escaping(env.Stdout), reply.GetOutput())
			if err != nil || last {
				return run, err
			}
			req.Offset = reply.GetNextOffset()
		}
		if err := pauseForRun(ctx); err != nil {
			return nil, err
		}
	}
}

func pauseForRun(ctx context.Context) error {
	if task.Sleep(ctx, runPoll) != nil {
		return errs.New(errs.Canceled, "wait for the run: %w", context.Cause(ctx))
	}
	return nil
}

func scheduleStopCommand() *cli.Command {
	f := cli.NewFlags()
	conn := cli.CallFlags(f)
	run := withSchedule(f, conn, func(ctx context.Context, env *cli.Env, s namedSchedule) error {
		reply, err := s.api.Stop(ctx, &schedulepb.StopRequest{App: s.app, Name: s.name})
		if err == nil {
			err = s.awaitStopped(ctx)
		}
		if err != nil {
			return fmt.Errorf("stop %s: %w", s.name, err)
		}
		return conn.Show(env, reply, output.Linef("Stopped %s. It runs again when it is due.", s.name))
	})
	return &cli.Command{
		Synopsis: "Stop the waiting and running runs of a schedule",
		Args:     "NAME",
		Help: `A command gets SIGTERM, and SIGKILL after 5s. To turn a schedule off, remove its block and
run "waypoint up".`,
		Examples: `waypoint schedule stop report`,
		Flags:    f,
		Complete: f.FromCluster(scheduleNames),
		Run:      run,
	}
}

// awaitStopped waits until all runs that were asked to stop have ended.
func (s namedSchedule) awaitStopped(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stopWait)
	defer cancel()
	for {
		reply, err := s.api.ListRuns(ctx, &schedulepb.ListRunsRequest{App: s.app, Name: s.name})
		stopping := slices.ContainsFunc(reply.GetRuns(), func(run *schedulepb.Run) bool {
			return run.GetStopRequested() && run.GetState().Active()
		})
		if !stopping {
			return err
		}
		if err := pauseForRun(ctx); err != nil {
			return err
		}
	}
}
