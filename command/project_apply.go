package command

import (
	"context"
	"fmt"
	"io"

	"github.com/posener/complete"

	"waypoint/api/gitpb"
	"waypoint/api/projectpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/runner/projectfile"
)

func projectApplyCommand() *cli.Command {
	f := cli.NewFlags()
	var apps, vars, varFiles, deleted, inherit []string
	f.List(&apps, "app", complete.PredictAnything, "`app` to register; may be repeated")
	f.List(&vars, "var", complete.PredictAnything,
		"`name=value` for a variable of the project file, to store in the cluster; may be repeated")
	f.List(&varFiles, "var-file", complete.PredictFiles("*"),
		"`file` with name = value lines to store; may be repeated")
	f.List(&deleted, "delete-var", complete.PredictAnything,
		"delete the stored value of the variable with this `name`; may be repeated")
	f.List(&inherit, "inherit", complete.PredictSet("tokens", "volumes"),
		"`what` to take over from the destroyed project of this name: tokens, volumes, or both")
	source := newSourceFlags(f)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Register a project and store its variables",
		Args:     "[NAME]",
		Help: `Without a name, it registers the project and apps of the project file. It removes no apps:
"waypoint project destroy -app" does.

"waypoint init" and "waypoint up" do this too.

The cluster keeps the values of -var and -var-file encrypted. Only runners get them, with each job of the
project, and hide them in its output. All other sources of a variable override them, except its default.

` + inheritHelp + "\n\n" + sourceHelp,
		Examples: `waypoint project apply
			waypoint project apply shop -app=web -app=worker
			waypoint project apply -var-file=secrets.wpvars
			waypoint project apply shop -inherit=tokens,volumes
			waypoint project apply shop -git=https://git.example.com/acme/shop.git -poll=1m
			waypoint project apply shop -workspace=staging -branch=develop
			waypoint project apply shop -webhook-secret=new`,
		Flags:    f,
		Complete: cli.CompleteProjects(f),
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			request := &projectpb.ApplyProjectRequest{Apps: apps, DeleteVariables: deleted}
			if err := askToInherit(request, inherit); err != nil {
				return err
			}
			var file *projectfile.Outline
			if len(args) > 0 {
				name, err := cli.OneArg(args, "NAME")
				if err != nil {
					return err
				}
				request.Name = name
			} else {
				sel, err := (&cli.Scope{}).Select(env)
				if err != nil {
					return err
				}
				file = sel.File
				request.Name = sel.Project
				request.Apps = append(sel.File.Apps, apps...)
			}
			variables, err := (&cli.Scope{Vars: vars, VarFiles: varFiles}).Variables(env, "")
			if err != nil {
				return err
			}
			request.Variables = variables
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				if err := source.add(ctx, env, cc, request, file); err != nil {
					return err
				}
				reply, err := projectpb.NewProjectServiceClient(cc).ApplyProject(ctx, request)
				if err != nil {
					return fmt.Errorf("register project %s: %w", request.GetName(), err)
				}
				if err := checkInherited(request, reply); err != nil {
					return err
				}
				return showApplied(ctx, env, cc, conn, reply, request.GetSource().GetCredentials().GetWebhook())
			})
		},
	}
}

// showApplied shows a project that has been registered. If secret is not empty, it is the new secret of the project's
// webhook, and is shown too.
func showApplied(
	ctx context.Context,
	env *cli.Env,
	cc cli.Conn,
	conn *cli.Connection,
	reply *projectpb.ApplyProjectResponse,
	secret string,
) error {
	project := reply.GetProject()
	if secret != "" {
		// The cluster never returns the secret, so this is the only chance to print it with -json.
		project.Source.Credentials = &gitpb.Credentials{Webhook: secret}
	}
	return conn.Show(env, reply, func(w io.Writer) error {
		text := fmt.Sprintf("Registered project %s with %s.\n", project.GetName(), describeApps(project))
		if p := reply.GetPredecessor(); p != nil {
			text += "A project of this name was " + output.Escape(describePredecessor(env, p)) + ".\n"
		}
		if _, err := io.WriteString(w, text); err != nil || secret == "" {
			return err
		}
		return showWebhook(ctx, w, cc, project.GetName(), secret)
	})
}
