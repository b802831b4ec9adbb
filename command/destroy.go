package command

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/internal/amount"
	"waypoint/runner"
)

func destroyCommand() *cli.Command {
	f := cli.NewFlags()
	var chosen []string
	f.List(&chosen, "deployment", f.FromCluster(deploymentVersions),
		"only this `deployment`: a version like v3, or an ID; may be repeated")
	approve := cli.ApprovalFlag(f)
	opts := newJobFlags(f)
	return &cli.Command{
		Synopsis: "Destroy deployments and their instances",
		Help: `Without -deployment, the command destroys all deployments of the project (or -app) in the workspace.
Their records, build artifacts and configuration are kept.

A deployment on another machine is destroyed by a runner on that machine.

` + operationHelp,
		Examples: `waypoint destroy
			waypoint destroy -app=web -deployment=v3 -auto-approve`,
		Flags:   f,
		Signals: true,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			sel, err := opts.scope.Select(env)
			if err != nil {
				return err
			}
			return opts.connect(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				targets, err := deploymentsToDestroy(ctx, cc, sel.Ref(), chosen)
				if err != nil {
					return err
				}
				if len(targets) == 0 {
					to := env.Stdout
					if opts.conn.JSON {
						to = env.Stderr
					}
					_, err := fmt.Fprintf(to, "%s has no deployments in workspace %s.\n",
						output.AppPath(sel.Ref()), sel.Workspace)
					return err
				}
				if err := approve.Confirm(env, destroyQuestion(sel, targets)); err != nil {
					return err
				}
				return opts.destroy(ctx, env, cc, sel, targets)
			})
		},
	}
}

func deploymentsToDestroy(
	ctx context.Context, cc cli.Conn, ref *apppb.Ref, chosen []string,
) ([]*deploymentpb.Deployment, error) {
	api := deploymentpb.NewDeploymentServiceClient(cc)
	reply, err := api.ListDeployments(ctx, &deploymentpb.ListDeploymentsRequest{App: ref})
	if err != nil {
		return nil, fmt.Errorf("list deployments: %w", err)
	}
	if len(chosen) == 0 {
		return reply.GetDeployments(), nil
	}
	byID := make(map[string]*deploymentpb.Deployment, len(reply.GetDeployments()))
	for _, d := range reply.GetDeployments() {
		byID[d.GetId()] = d
	}
	var targets []*deploymentpb.Deployment
	for _, text := range chosen {
		id, err := deploymentID(ctx, api, ref, text)
		if err != nil {
			return nil, err
		}
		if byID[id] == nil {
			return nil, unknownDeployment(text)
		}
		targets = append(targets, byID[id])
		delete(byID, id)
	}
	return targets, nil
}

func destroyQuestion(sel *cli.Selection, targets []*deploymentpb.Deployment) string {
	names := make([]string, len(targets))
	for i, d := range targets {
		names[i] = d.GetApp().GetApp() + " " + output.Version(d.GetSequence())
	}
	return fmt.Sprintf("Destroy %s of project %s in workspace %s (%s)?",
		amount.Count(len(targets), "deployment"), sel.Project, sel.Workspace, strings.Join(names, ", "))
}

// destroyGroup identifies the deployments that one job can destroy.
type destroyGroup struct{ host, plugin string }

// destroy submits one job for each host and platform. The project file, which names
// the platform, may no longer exist.
func (opts *jobFlags) destroy(
	ctx context.Context, env *cli.Env, cc cli.Conn, sel *cli.Selection, targets []*deploymentpb.Deployment,
) error {
	var order []destroyGroup
	idsByGroup := map[destroyGroup][]string{}
	for _, d := range targets {
		group := destroyGroup{host: d.GetHost(), plugin: d.GetPlugin()}
		if idsByGroup[group] == nil {
			order = append(order, group)
		}
		idsByGroup[group] = append(idsByGroup[group], d.GetId())
	}
	for _, group := range order {
		for ids := range slices.Chunk(idsByGroup[group], runner.JobDeployments) {
			onHost := opts.onHost(env, group.host)
			spec, err := onHost.spec(env, jobpb.Operation_OPERATION_DESTROY, sel)
			if err != nil {
				return err
			}
			spec.DeploymentIds = ids
			spec.Plugin = group.plugin
			if err := onHost.submit(ctx, env, cc, sel, spec); err != nil {
				return err
			}
		}
	}
	return nil
}
