package command

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/posener/complete"

	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/command/cli"
	"waypoint/command/machine"
	"waypoint/command/oldhost"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/machine/admin/ssh"
	"waypoint/runner/projectfile"
)

// trialWorkspace is the offline fork in which users try an imported site.
const trialWorkspace = "import-trial"

func importCommand() *cli.Command {
	f := cli.NewFlags()
	var name string
	var finish, planOnly bool
	var choices oldhost.Choices
	f.String(&name, "name", "", complete.PredictAnything, "`name` of the new project and its directory; default: PROJECT")
	f.Bool(&planOnly, "plan",
		"only show the plan: which items move, which are left behind, and which need your decision")
	f.List(&choices.Leave, "leave", complete.PredictAnything, "leave this `item` of the plan behind")
	f.List(&choices.Take, "take", complete.PredictAnything, "move this `item` of the plan too")
	f.String(&choices.ProjectDir, "project-dir", "", complete.PredictAnything,
		"the `directory` with the Compose files on the old host; default: the one in the containers' labels")
	f.Bool(&finish, "finish", "stop the old containers, copy what has changed, and start the site here")
	var unchecked []string
	f.List(&unchecked, "unchecked", complete.PredictAnything,
		"a `domain` whose response in the trial may differ from its response on the old host")
	approve := cli.ApprovalFlag(f)
	sshOptions := machine.SSHFlags(f)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Move a running Compose project here from another host",
		Args:     "ssh://USER@HOST/PROJECT",
		Help: `PROJECT is a name that "docker compose ls" shows on the old host, which can also run Coolify, Dokploy
or Portainer. The command first shows a plan, which marks each item of the site as "moves", "left" or "open"
(undecided). It writes the project to a new directory, and copies the images and data while the old site keeps
serving. It then prints the URL of a trial copy, which requires a login and cannot access the network outside the
cluster. Changes that you make in the trial are discarded.

Decide each open item with -leave or -take, because -finish refuses to run while any is open. Later runs remember your
choices.

With -finish, the command asks for confirmation, stops the old containers, copies what has changed, starts the site
here, and lists the DNS records to change. If that fails, it starts the old containers again. It deletes nothing on
the old host.

You can repeat both steps. They need root or sudo on the old host, and an admin token.`,
		Examples: `waypoint import -plan ssh://root@old.example.com/blog
			waypoint import -leave=mount:player:/media ssh://root@old.example.com/blog
			waypoint import -finish ssh://root@old.example.com/blog`,
		Flags:   f,
		Signals: true,
		Run: cli.WithOneArg("ssh://USER@HOST/PROJECT", func(ctx context.Context, env *cli.Env, source string) error {
			destination, project, err := oldhost.ParseSource(source)
			if err != nil {
				return cli.Usagef("%v", err)
			}
			if choices.ProjectDir != "" && !path.IsAbs(choices.ProjectDir) {
				return cli.Usagef("-project-dir=%s: use an absolute path", choices.ProjectDir)
			}
			i, err := newImporter(env, conn, source, name, project)
			if err != nil {
				return err
			}
			shell, err := ssh.Dial(ctx, sshOptions.Config(env), destination)
			if err != nil {
				return fmt.Errorf("connect to %s: %w", destination, err)
			}
			defer shell.Close()
			i.site, i.choices = oldhost.Site{Shell: shell, Project: project}, choices
			i.tunnel, i.unchecked = shell.Tunnel, unchecked
			if planOnly {
				return i.showPlan(ctx)
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				lock, err := oldhost.Lock(ctx, shell, project)
				if err != nil {
					return err
				}
				defer lock.Close()
				i.cc = cc
				return i.run(ctx, finish, approve)
			})
		}),
	}
}

// importer runs the steps of one command "import".
type importer struct {
	env     *cli.Env
	cc      cli.Conn
	conn    *cli.Connection
	site    oldhost.Site
	dir     *oldhost.Directory
	choices oldhost.Choices // those of this command
	plan    *oldhost.Plan
	tunnel  oldhost.Tunnel
	// unchecked has the domains whose answers are not compared.
	unchecked []string
	// prepare sets the following fields.
	file *projectfile.Outline
	work *jobpb.ImportWork
	host string // of the runner that has pulled the images
}

// newImporter finds the project's directory, which is the working directory if that has an import from this source.
func newImporter(env *cli.Env, conn *cli.Connection, source, name, oldName string) (*importer, error) {
	if name != "" && name != projectName(name) {
		return nil, cli.Usagef(`-name=%s: use lower-case letters, digits and "-"`, name)
	}
	dir, err := oldhost.OpenDirectory(env.Dir, source)
	if err != nil || dir.Project == "" || (name != "" && name != dir.Project) {
		name = cmp.Or(name, projectName(oldName))
		if dir, err = oldhost.OpenDirectory(env.Path(name), source); err != nil {
			return nil, err
		}
		dir.Project = name
	}
	own := *env
	selectsFiles := func(entry string) bool { return strings.HasPrefix(entry, "COMPOSE_") }
	own.Environ = slices.DeleteFunc(slices.Clone(env.Environ), selectsFiles)
	return &importer{env: &own, conn: conn, dir: dir}, nil
}

func (i *importer) run(ctx context.Context, finish bool, approve *cli.Approval) error {
	record, err := i.record(ctx)
	switch {
	case err != nil:
		return err
	case record.GetFinished() && record.GetSource() != i.dir.Source:
		return errs.New(errs.AlreadyExists, "project %s was imported from %s: choose another -name", i.dir.Project, record.GetSource())
	case record.GetFinished():
		i.notef("Project %s has moved already, so nothing is copied.", i.dir.Project)
		return i.conclude(ctx)
	case finish && record == nil:
		return errs.New(errs.NotFound, "project %s has no import to finish: run the command without -finish first, "+
			"and with the same -name", i.dir.Project)
	}
	err = i.beginWithPlan(ctx, finish)
	switch {
	case err != nil:
	case finish:
		err = i.finish(ctx, approve)
	default:
		err = i.try(ctx)
	}
	if len(i.dir.Stopped) > 0 {
		i.notef(`The old containers may be stopped: repeat -finish. To go back instead, check that "waypoint status" `+
			`shows no app and no job, and run "docker start %s" on the old host.`, strings.Join(i.dir.Stopped, " "))
	}
	return err
}

// record returns what the cluster knows of the import, or nil.
func (i *importer) record(ctx context.Context) (*projectpb.Import, error) {
	found, err := inspectWorkspace(ctx, i.cc, i.dir.Project, projectfile.DefaultWorkspace)
	if errs.Is(err, errs.NotFound) {
		return nil, nil
	}
	return found.GetContents().GetImport(), err
}

func (i *importer) notef(format string, args ...any) {
	fmt.Fprintf(output.Escaping(i.env.Stderr), format+"\n", args...)
}

// jobs returns the flags and the environment for a job, whose output is only progress.
func (i *importer) jobs() (*jobFlags, *cli.Env) {
	env := *i.env
	env.Stdout = env.Stderr
	return &jobFlags{placeFlags: placeFlags{remote: true}, scope: &cli.Scope{Project: i.dir.Path}, conn: i.conn}, &env
}

func (i *importer) in(workspace string) *cli.Selection {
	return &cli.Selection{Project: i.dir.Project, Workspace: workspace, File: i.file}
}

// try copies the site, and starts it in a new fork.
func (i *importer) try(ctx context.Context) error {
	if err := i.prepare(ctx); err != nil {
		return err
	}
	opts, env := i.jobs()
	if err := i.removeTrial(ctx, env); err != nil {
		return err
	}
	// The second pass is short, so the files of a database are more likely to fit together.
	if err := i.copyVolumes(ctx, true); err != nil {
		return err
	}
	fork := &jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_WORKSPACE_FORK,
		Fork:      &jobpb.ForkWork{From: projectfile.DefaultWorkspace},
		Import:    i.work,
	}
	if err := opts.submitForWorkspace(ctx, env, i.cc, i.in(trialWorkspace), fork); err != nil {
		return err
	}
	if err := i.up(ctx, trialWorkspace); err != nil {
		i.notef("The data is copied, but the trial has not started. Edit the files in %s, and repeat the command. "+
			"If an app needs the outside, or rejects files that were copied while in use, -finish can still work "+
			"with -unchecked.", i.dir.Path)
		return err
	}
	if open := i.plan.OpenItems(); len(open) > 0 {
		i.notef("Warning: the trial lacks these open items of the plan: %s.", strings.Join(open, ", "))
	}
	return i.report(ctx, trialWorkspace)
}

func (i *importer) up(ctx context.Context, workspace string) error {
	opts, env := i.jobs()
	completeSpec := func(_ context.Context, _ cli.Conn, _ *cli.Selection, spec *jobpb.Spec) error {
		spec.Import = i.work
		spec.Target.Host = i.host
		return nil
	}
	return opts.submitWithFile(ctx, env, i.cc, i.in(workspace), jobpb.Operation_OPERATION_UP, completeSpec)
}

func (i *importer) removeTrial(ctx context.Context, env *cli.Env) error {
	found, err := inspectWorkspace(ctx, i.cc, i.dir.Project, trialWorkspace)
	if errs.Is(err, errs.NotFound) {
		return nil
	}
	if !found.GetContents().GetFork().IsImportTrial() {
		return err
	}
	opts, _ := i.jobs()
	spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_WORKSPACE_DESTROY}
	return opts.submitForWorkspace(ctx, env, i.cc, i.in(trialWorkspace), spec)
}
