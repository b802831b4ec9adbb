package command

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/posener/complete"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/jobpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/internal/amount"
)

func jobListCommand() *cli.Command {
	f, list := newListFlags()
	var states []string
	f.List(&states, "state", complete.PredictSet("queued", "running", "succeeded", "failed", "canceled"),
		"only jobs in this `state`: queued, running, succeeded, failed or canceled; may be repeated")
	var all bool
	f.Bool(&all, "all",
		"include the jobs of all projects and those of the cluster itself, also in a project's directory")
	list.limited(f)
	return &cli.Command{
		Synopsis: "List jobs, newest first",
		Help:     filterHelp + ` With -app, it includes the jobs for the whole project that concern the app.`,
		Examples: `waypoint job list -all
			waypoint job list -state=queued -state=running`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			ref, err := jobFilter(env, list.scope, all)
			if err != nil {
				return err
			}
			request := &jobpb.ListRequest{
				Project:   ref.GetProject(),
				App:       ref.GetApp(),
				Workspace: ref.GetWorkspace(),
				PageSize:  uint32(list.limit),
			}
			for _, name := range states {
				state, ok := jobpb.State_value["STATE_"+strings.ToUpper(name)]
				if !ok || state == 0 {
					return cli.Usagef("-state=%s: use queued, running, succeeded, failed or canceled", name)
				}
				request.States = append(request.States, jobpb.State(state))
			}
			return list.conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				reply, err := jobpb.NewJobServiceClient(cc).List(ctx, request)
				if err != nil {
					return fmt.Errorf("list jobs: %w", err)
				}
				table := jobTable(env, reply.GetJobs())
				err = list.show(env, reply, output.TableOrHint(table, "No jobs. Run \"waypoint up\" to start one."))
				filteredByDirectory := ref.GetProject() != "" && list.scope.Project == ""
				if err == nil && !list.conn.JSON && filteredByDirectory {
					fmt.Fprintf(env.Stderr,
						"Only jobs of project %s are listed. Add -all for other projects and the swarm.\n",
						output.Escape(ref.GetProject()))
				}
				return err
			})
		},
	}
}

// jobFilter returns what "job list" selects.
func jobFilter(env *cli.Env, s *cli.Scope, all bool) (*apppb.Ref, error) {
	switch {
	case !all:
		return s.Filter(env)
	case s.Project != "" || s.App != "":
		return nil, cli.Usagef("-all lists the jobs of all projects: leave out -project and -app")
	}
	return &apppb.Ref{Workspace: s.Workspace}, nil
}

func jobTable(env *cli.Env, jobs []*jobpb.Job) *output.Table {
	table := output.NewTable("ID", "OPERATION", "APP", "WORKSPACE", "STATE", "CREATED", "BY", "TOOK", "NOTE")
	for _, j := range jobs {
		note := j.GetError()
		if j.GetState() == jobpb.State_STATE_QUEUED {
			note = j.GetWaiting()
		}
		app := j.GetSpec().GetProject()
		if j.GetSpec().GetApp() != "" {
			app += "/" + j.GetSpec().GetApp()
		}
		operation := strings.TrimSpace(j.GetSpec().Label() + " " + j.GetSpec().GetMachine().GetHost())
		table.Row(j.GetId(), operation, app, j.GetSpec().GetWorkspace(), formatState(j.GetState()),
			output.Ago(env.Now(), j.GetCreatedAt()), j.GetActor().Text(), took(j.GetAssignedAt(), j.GetEndedAt()), note)
	}
	return table.Optional("BY")
}

func jobInspectCommand() *cli.Command {
	f := cli.NewFlags()
	conn := cli.ReadFlags(f)
	return &cli.Command{
		Synopsis: "Show a job and its stages",
		Args:     "ID",
		Help:     `Use "waypoint job watch" for its output.`,
		Examples: `waypoint job inspect 01J9ZQ6V8N0000000000000000`,
		Flags:    f,
		Complete: f.FromCluster(jobIDs()),
		Run: cli.WithOneArg("job ID", func(ctx context.Context, env *cli.Env, id string) error {
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				reply, err := jobpb.NewJobServiceClient(cc).Get(ctx, &jobpb.GetRequest{Id: id})
				if err != nil {
					return fmt.Errorf("inspect job %s: %w", id, err)
				}
				return conn.Show(env, reply, func(w io.Writer) error { return showJob(w, env, reply.GetJob()) })
			})
		}),
	}
}

func showJob(w io.Writer, env *cli.Env, j *jobpb.Job) error {
	spec := j.GetSpec()
	fields := &output.Fields{}
	fields.Add("ID", j.GetId())
	fields.Add("Operation", spec.Label())
	fields.Add("Machine", spec.GetMachine().GetHost())
	fields.Add("Project", spec.GetProject())
	fields.Add("App", spec.GetApp())
	fields.Add("Workspace", spec.GetWorkspace())
	fields.Add("State", formatState(j.GetState()))
	fields.Add("Note", j.GetWaiting())
	fields.Add("Error", j.GetError())
	if j.GetCancelRequested() {
		fields.Add("Cancel", "requested")
	}
	fields.Add("Folder", spec.GetFolder())
	fields.Add("Git", formatJobSource(spec.GetSource()))
	fields.Add("Runner", j.GetRunnerId())
	if j.GetAttempt() > 0 {
		fields.Add("Attempt", fmt.Sprint(j.GetAttempt()))
	}
	fields.Add("Created", output.Ago(env.Now(), j.GetCreatedAt()))
	fields.Add("By", j.GetActor().Text())
	fields.Add("Token", j.GetActor().GetTokenId())
	if j.GetEndedAt() != nil {
		fields.Add("Took", took(j.GetAssignedAt(), j.GetEndedAt()))
	}
	if err := fields.Write(w, ""); err != nil {
		return err
	}
	if len(j.GetStages()) == 0 {
		return nil
	}
	table := output.NewTable("STAGE", "APP", "STATE", "TOOK", "MESSAGE")
	for _, s := range j.GetStages() {
		table.Row(
			s.GetName(),
			s.GetApp(),
			output.Enum(s.GetState(), "STAGE_STATE_"),
			took(s.GetStartedAt(), s.GetEndedAt()),
			s.GetMessage(),
		)
	}
	if _, err := fmt.Fprintln(w); err != nil {
		return err
	}
	return table.Write(w)
}

func jobCancelCommand() *cli.Command {
	f := cli.NewFlags()
	var force bool
	f.Bool(&force, "force",
		"stop trying to roll back an atomic update: resume requests, and leave apps and data as they are")
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Cancel a job",
		Args:     "ID",
		Help: `A queued job is canceled immediately. A running job needs time to stop; follow it with
"waypoint job watch".`,
		Examples: `waypoint job cancel 01J9ZQ6V8N0000000000000000`,
		Flags:    f,
		Complete: f.FromCluster(jobIDs(jobpb.State_STATE_QUEUED, jobpb.State_STATE_RUNNING)),
		Run: cli.WithOneArg("job ID", func(ctx context.Context, env *cli.Env, id string) error {
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				reply, err := jobpb.NewJobServiceClient(cc).Cancel(ctx, &jobpb.CancelRequest{Id: id, Force: force})
				if err != nil {
					return fmt.Errorf("cancel job %s: %w", id, err)
				}
				if job := reply.GetJob(); ended(job) {
					return conn.Show(env, reply, output.Linef("Job %s %s.", id, formatState(job.GetState())))
				}
				return conn.Show(env, reply, output.Linef("Canceling job %s.", id))
			})
		}),
	}
}

func formatState(s jobpb.State) string { return output.Enum(s, "STATE_") }

func ended(j *jobpb.Job) bool {
	switch j.GetState() {
	case jobpb.State_STATE_SUCCEEDED, jobpb.State_STATE_FAILED, jobpb.State_STATE_CANCELED:
		return true
	}
	return false
}

// took formats the time between two timestamps, "" if either is missing.
func took(from, to *timestamppb.Timestamp) string {
	if from == nil || to == nil {
		return ""
	}
	return amount.Took(to.AsTime().Sub(from.AsTime()))
}
