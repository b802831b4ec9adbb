package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/api/usagepb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
)

const (
	filterApp       = "only this `app`"
	filterWorkspace = "only this `workspace`"
	filterHelp      = `In a project's directory, only that project is listed by default.`
)

// listFlags holds the flags of the commands that list records.
type listFlags struct {
	scope *cli.Scope
	limit uint
	conn  *cli.Connection
}

func newListFlags() (*cli.Flags, *listFlags) {
	f := cli.NewFlags()
	l := &listFlags{scope: cli.ScopeFlags(f, filterApp, filterWorkspace)}
	return f, l
}

// limited adds -limit, and the flags of the connection.
func (l *listFlags) limited(f *cli.Flags) {
	f.Uint(&l.limit, "limit", 100, "the maximum `number` of entries; 0: all")
	l.conn = cli.ReadFlags(f)
}

// show prints a list, and says on standard error if -limit has cut it short.
func (l *listFlags) show(env *cli.Env, reply pagedReply, human func(io.Writer) error) error {
	err := l.conn.Show(env, reply, human)
	if err == nil && !l.conn.JSON && reply.GetNextPageToken() != "" {
		fmt.Fprintf(env.Stderr, "These are the newest %d. List all with -limit=0.\n", l.limit)
	}
	return err
}

type pagedReply interface {
	proto.Message
	GetNextPageToken() string
}

// filtered connects and runs fn with the filter from the flags.
func (l *listFlags) filtered(
	ctx context.Context, env *cli.Env, args []string, fn func(ctx context.Context, cc cli.Conn, ref *apppb.Ref) error,
) error {
	if err := cli.NoArgs(args); err != nil {
		return err
	}
	ref, err := l.scope.Filter(env)
	if err != nil {
		return err
	}
	return l.conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
		return fn(ctx, cc, ref)
	})
}

func buildListCommand() *cli.Command {
	f, list := newListFlags()
	list.limited(f)
	return &cli.Command{
		Synopsis: "List builds, newest first",
		Help:     filterHelp,
		Examples: `waypoint build list -app=web`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			return list.filtered(ctx, env, args, func(ctx context.Context, cc cli.Conn, ref *apppb.Ref) error {
				request := &deploymentpb.ListBuildsRequest{App: ref, PageSize: uint32(list.limit)}
				reply, err := deploymentpb.NewDeploymentServiceClient(cc).ListBuilds(ctx, request)
				if err != nil {
					return fmt.Errorf("list builds: %w", err)
				}
				table := output.NewTable("BUILD", "APP", "WORKSPACE", "PLUGIN", "STATUS", "STARTED", "BY", "COMMIT",
					"ARTIFACT", "ERROR")
				for _, b := range reply.GetBuilds() {
					table.Row(
						fmt.Sprintf("#%d", b.GetSequence()),
						output.AppPath(b.GetApp()),
						b.GetApp().GetWorkspace(),
						b.GetPlugin(),
						formatStatus(b.GetStatus()),
						output.Ago(env.Now(), b.GetCreatedAt()),
						b.GetActor().Text(),
						formatSource(b.GetSource()),
						b.GetArtifactId(),
						b.GetError(),
					)
				}
				const hint = `No builds. Run "waypoint build" to create one.`
				return list.show(env, reply, output.TableOrHint(table.Optional("BY"), hint))
			})
		},
	}
}

func deploymentListCommand() *cli.Command {
	f, list := newListFlags()
	var all bool
	f.Bool(&all, "all", "include destroyed deployments")
	list.limited(f)
	return &cli.Command{
		Synopsis: "List deployments, newest first",
		Help:     filterHelp,
		Examples: `waypoint deployment list -all`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			return list.filtered(ctx, env, args, func(ctx context.Context, cc cli.Conn, ref *apppb.Ref) error {
				request := &deploymentpb.ListDeploymentsRequest{App: ref, Destroyed: all, PageSize: uint32(list.limit)}
				reply, err := deploymentpb.NewDeploymentServiceClient(cc).ListDeployments(ctx, request)
				if err != nil {
					return fmt.Errorf("list deployments: %w", err)
				}
				table := output.NewTable("VERSION", "APP", "WORKSPACE", "PLATFORM", "STATUS", "STARTED", "BY",
					"INSTANCES", "ID", "URL", "ERROR")
				for _, d := range reply.GetDeployments() {
					status := formatStatus(d.GetStatus())
					if slices.Contains(reply.GetServing(), d.GetId()) {
						status = "serving"
					}
					table.Row(
						output.Version(d.GetSequence()),
						output.AppPath(d.GetApp()),
						d.GetApp().GetWorkspace(),
						d.GetPlugin(),
						status,
						output.Ago(env.Now(), d.GetCreatedAt()),
						d.GetActor().Text(),
						fmt.Sprint(d.GetInstances()),
						output.ShortID(d.GetId()),
						d.GetUrl(),
						d.GetError(),
					)
				}
				const hint = `No deployments. Run "waypoint up" to create one.`
				return list.show(env, reply, output.TableOrHint(table.Optional("BY"), hint))
			})
		},
	}
}

func releaseListCommand() *cli.Command {
	f, list := newListFlags()
	list.limited(f)
	return &cli.Command{
		Synopsis: "List releases, newest first",
		Help:     filterHelp,
		Examples: `waypoint release list -workspace=staging`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			return list.filtered(ctx, env, args, func(ctx context.Context, cc cli.Conn, ref *apppb.Ref) error {
				request := &deploymentpb.ListReleasesRequest{App: ref, PageSize: uint32(list.limit)}
				reply, err := deploymentpb.NewDeploymentServiceClient(cc).ListReleases(ctx, request)
				if err != nil {
					return fmt.Errorf("list releases: %w", err)
				}
				table := output.NewTable("RELEASE", "APP", "WORKSPACE", "OF", "STATUS", "STARTED", "BY", "URL", "ERROR")
				for _, r := range reply.GetReleases() {
					table.Row(
						fmt.Sprintf("#%d", r.GetSequence()),
						output.AppPath(r.GetApp()),
						r.GetApp().GetWorkspace(),
						output.Version(r.GetDeploymentSequence()),
						formatStatus(r.GetStatus()),
						output.Ago(env.Now(), r.GetCreatedAt()),
						r.GetActor().Text(),
						r.GetUrl(),
						r.GetError(),
					)
				}
				const hint = `No releases. Run "waypoint release" to release the latest deployment.`
				return list.show(env, reply, output.TableOrHint(table.Optional("BY"), hint))
			})
		},
	}
}

func instanceListCommand() *cli.Command {
	f, list := newListFlags()
	var all bool
	var deployment string
	f.Bool(&all, "all", "include exited instances")
	deploymentFlag(f, &deployment)
	list.conn = cli.ReadFlags(f)
	return &cli.Command{
		Synopsis: "List the running instances of apps",
		Help: filterHelp + ` An instance that is connected to a server is starting, ready, unready or restarting;
REASON shows why. CPU and MEMORY are those of "waypoint top". MACHINE is where it runs, NODE the server that it is
connected to, and HOST its own hostname. STARTS is how often its entrypoint has started the app. CONFIG is "restart
queued" while the instance waits to restart with a new configuration.`,
		Examples: `waypoint instance list -deployment=v3`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			return list.filtered(ctx, env, args, func(ctx context.Context, cc cli.Conn, ref *apppb.Ref) error {
				api := deploymentpb.NewDeploymentServiceClient(cc)
				id, err := deploymentID(ctx, api, ref, deployment)
				if err != nil {
					return err
				}
				request := &deploymentpb.ListInstancesRequest{App: ref, DeploymentId: id, Ended: all}
				reply, err := api.ListInstances(ctx, request)
				if err != nil {
					return fmt.Errorf("list instances: %w", err)
				}
				if list.conn.JSON {
					return output.Message(env.Stdout, reply)
				}
				usage := usageByInstance(ctx, cc, &usagepb.ListRequest{App: ref, DeploymentId: id})
				table := instanceTable(env, reply.GetInstances(), usage, nodeNames(ctx, cc))
				const hint = `No running instances. Run "waypoint up" to start some, or use -all to list exited ones.`
				return list.conn.Show(env, reply, output.TableOrHint(table, hint))
			})
		},
	}
}

func instanceTable(
	env *cli.Env,
	instances []*deploymentpb.Instance,
	usage map[string]*entrypointpb.Usage,
	nodeName func(string) string,
) *output.Table {
	table := output.NewTable("ID", "APP", "WORKSPACE", "VERSION", "STATE", "CPU", "MEMORY", "MACHINE", "NODE", "HOST",
		"STARTS", "CONFIG", "STARTED", "VOLUMES", "REASON")
	for _, i := range instances {
		state := output.Enum(i.GetState(), "INSTANCE_STATE_")
		attached := i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
		switch {
		case i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED:
			state = fmt.Sprintf("%s (%d)", state, i.GetExitCode())
		case attached && i.GetPhase() != deploymentpb.Phase_PHASE_UNSPECIFIED:
			state = i.GetPhase().Text()
		}
		cpu, memory := formatUsage(usage[i.GetId()])
		table.Row(
			output.ShortID(i.GetId()),
			output.AppPath(i.GetApp()),
			i.GetApp().GetWorkspace(),
			output.Version(i.GetDeploymentSequence()),
			state,
			cpu,
			memory,
			i.GetMachine(),
			nodeName(i.GetNodeId()),
			i.GetHost(),
			fmt.Sprint(i.GetChildStarts()),
			formatConfigState(i),
			output.Ago(env.Now(), i.GetStartedAt()),
			formatVolumes(i.GetVolumes(), nil, env.Now()),
			i.GetPhaseReason(),
		)
	}
	return table
}

// formatConfigState describes whether the app runs with the latest configuration
// that the instance has received.
func formatConfigState(i *deploymentpb.Instance) string {
	switch {
	case i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED:
		return ""
	case len(i.GetRestartWanted()) > 0 && i.RestartDue():
		return "restarting"
	case len(i.GetRestartWanted()) > 0:
		return "restart queued"
	case len(i.GetChildConfig()) > 0:
		return "current"
	}
	return ""
}

func formatStatus(s deploymentpb.Status) string { return output.Enum(s, "STATUS_") }

var errManyDeployments = errors.New("several deployments match")

// deploymentID resolves the value of -deployment: an ID, the end of one, or a version
// like v3.
func deploymentID(
	ctx context.Context, api deploymentpb.DeploymentServiceClient, ref *apppb.Ref, text string,
) (string, error) {
	if text == "" || len(text) == fullID {
		return text, nil
	}
	reply, err := api.ListDeployments(ctx, &deploymentpb.ListDeploymentsRequest{App: ref, Destroyed: true})
	if err != nil {
		return "", fmt.Errorf("find deployment %s: %w", text, err)
	}
	found := ""
	for _, d := range reply.GetDeployments() {
		isVersion := strings.EqualFold(text, output.Version(d.GetSequence()))
		isShortID := strings.EqualFold(text, output.ShortID(d.GetId()))
		if !isVersion && !isShortID {
			continue
		}
		if found != "" {
			return "", fmt.Errorf("find deployment %s: %w: select project, app and workspace, or use its ID",
				text, errManyDeployments)
		}
		found = d.GetId()
	}
	if found == "" {
		return "", errs.New(errs.NotFound,
			`no deployment %s of %s; list deployments with "waypoint deployment list -all"`, text, output.AppPath(ref))
	}
	return found, nil
}
