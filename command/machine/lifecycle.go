package machine

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"waypoint/api/jobpb"
	"waypoint/command/cli"
	"waypoint/command/operator"
	"waypoint/command/output"
	"waypoint/machine/admin/lifecycle"
	"waypoint/machine/admin/procedure"
	"waypoint/machine/admin/setup"
	"waypoint/machine/admin/ssh"
)

const planWidth = 110

// JobRunner submits a job to the cluster's runners and shows it. It returns an error unless the job has succeeded.
type JobRunner func(ctx context.Context, env *cli.Env, cc cli.Conn, spec *jobpb.Spec) error

// lifecycleRun connects a procedure to the flags, the terminal and the saved contexts. It implements procedure.Cluster.
type lifecycleRun struct {
	conn     *cli.Connection
	approval *cli.Approval
	runJob   JobRunner

	cli.Conn
	env     *cli.Env
	addrs   []string // These are the addresses that Conn was dialed with.
	closers []func()
}

func lifecycleFlags(f *cli.Flags, runJob JobRunner) *lifecycleRun {
	return &lifecycleRun{approval: cli.ApprovalFlag(f), conn: cli.CallFlags(f), runJob: runJob}
}

// run connects to the cluster, runs a procedure, prints its result, and closes all connections.
func (r *lifecycleRun) run(
	ctx context.Context, env *cli.Env, o *SSHOptions,
	fn func(context.Context, *procedure.Session) (*procedure.Result, error),
) error {
	return r.conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
		r.Conn = cc
		r.addrs = r.conn.Dialed.Addrs
		s := r.newSession(env, o)
		defer func() {
			for _, closeOne := range r.closers {
				closeOne()
			}
			s.Close(ctx)
		}()
		result, err := fn(ctx, s)
		if err != nil {
			return err
		}
		return r.finish(ctx, result)
	})
}

func (r *lifecycleRun) newSession(env *cli.Env, o *SSHOptions) *procedure.Session {
	r.env = env
	config := o.Config(env)
	return &procedure.Session{
		Cluster: r, Confirm: r.confirm, Progress: newProgress(env), Getenv: env.Getenv, Now: env.Now, Visit: procedure.VisitSite,
		Dial: func(ctx context.Context, to string) (setup.Shell, error) { return ssh.Dial(ctx, config, to) },
	}
}

func (r *lifecycleRun) RunJob(ctx context.Context, spec *jobpb.Spec) error {
	env := *r.env
	env.Stdout = r.text()
	return r.runJob(ctx, &env, r.Conn, spec)
}

func (r *lifecycleRun) SaveSnapshot(ctx context.Context, path string) error {
	return operator.SaveSnapshot(ctx, r.Conn, path)
}

func (r *lifecycleRun) Redial(change func([]string) []string) error {
	addrs := change(slices.Clone(r.addrs))
	if slices.Equal(addrs, r.addrs) {
		return nil
	}
	target := r.conn.Dialed
	target.Addrs = addrs
	target.Learned = nil
	cc, err := r.env.Connect(target)
	if err != nil {
		return err
	}
	r.Conn = cc
	r.addrs = addrs
	r.closers = append(r.closers, func() { _ = cc.Close() })
	return nil
}

func (r *lifecycleRun) SaveAddrs(change func([]string) []string) error {
	return saveAddrs(r.env, r.conn.Dialed.CA, change)
}

// text returns where plans and the output of jobs go. With -json, standard output has only the result.
func (r *lifecycleRun) text() io.Writer {
	if r.conn.JSON {
		return r.env.Stderr
	}
	return r.env.Stdout
}

// confirm shows a plan, and returns an error unless the user agrees.
func (r *lifecycleRun) confirm(ctx context.Context, plan lifecycle.Summary, question string) error {
	var text strings.Builder
	text.WriteString("Plan:\n")
	for i, step := range plan.Steps {
		text.WriteString(listItem(fmt.Sprintf("%2d. ", i+1), step))
	}
	if len(plan.Losses) > 0 {
		text.WriteString("\nThe cluster loses:\n")
	}
	for _, loss := range plan.Losses {
		text.WriteString(listItem("  - ", loss.Text))
	}
	for _, note := range plan.Notes {
		text.WriteString("\n" + output.Wrap(note, "", planWidth))
	}
	if _, err := fmt.Fprintln(output.Escaping(r.text()), text.String()); err != nil {
		return err
	}
	return askUser(ctx, r.env, r.approval, output.Escape(question))
}

func listItem(marker, text string) string {
	indent := strings.Repeat(" ", len(marker))
	return marker + strings.TrimPrefix(output.Wrap(text, indent, planWidth), indent)
}

// lifecycleOutput is the output of -json.
type lifecycleOutput struct {
	lifecycle.Summary
	Todo []*lifecycle.Todo `json:"todo"`
}

// finish tries a successor, and prints the result and what is left for the user to do.
func (r *lifecycleRun) finish(ctx context.Context, result *procedure.Result) error {
	var trialErr error
	if result.Successor != nil {
		// The trial comes after the removal, because the old machine may be the one that would fail it.
		trialErr = tryAfterSetup(ctx, r.env, r.Conn, result.Successor.Plan)
		if trialErr == nil {
			showResult(r.text(), result.Successor)
		}
	}
	text := "\n" + wrapResult(result.Text) + todoText(result.Todos)
	_, err := io.WriteString(output.Escaping(r.text()), text)
	if err == nil && r.conn.JSON {
		err = output.Value(r.env.Stdout, lifecycleOutput{Summary: result.Plan, Todo: result.Todos})
	}
	if trialErr != nil {
		return trialErr
	}
	if err == nil && len(result.Todos) > 0 {
		return cli.ExitCode(cli.ExitTodo)
	}
	return err
}

func todoText(todos []*lifecycle.Todo) (text string) {
	for _, todo := range todos {
		text += "\n" + output.Wrap(todo.Text, "", planWidth) + "\n  " + strings.Join(todo.Commands, "\n  ") + "\n"
	}
	return text
}

// wrapResult wraps each paragraph by itself. Indented lines are commands, which must stay whole to be copied.
func wrapResult(text string) string {
	var wrapped strings.Builder
	for line := range strings.SplitSeq(text, "\n") {
		if strings.HasPrefix(line, " ") {
			wrapped.WriteString(line + "\n")
		} else {
			wrapped.WriteString(output.Wrap(line, "", planWidth))
		}
	}
	return wrapped.String()
}
