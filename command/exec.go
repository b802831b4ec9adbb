package command

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/client"
	"waypoint/client/exec"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/ids"
)

// execFlags are the flags of the commands that run another command in an instance.
type execFlags struct {
	stdin      bool
	tty        bool
	both       bool // -it
	console    bool // see execpb.Open
	instance   string
	deployment string
	scope      *cli.Scope
	conn       *cli.Connection
}

// newExecFlags adds the flags of commands that run something in an instance. defaultDeployment describes, for the
// help, which deployment they use without -deployment.
func newExecFlags(f *cli.Flags, defaultDeployment string) *execFlags {
	e := &execFlags{}
	f.Bool(&e.stdin, "i", "forward standard input")
	f.Bool(&e.tty, "t", "allocate a terminal")
	f.Bool(&e.both, "it", "same as -i -t")
	f.String(&e.deployment, "deployment", "", f.FromCluster(deploymentVersions),
		"run in an instance of this `deployment`: a version like v3, or an ID; default: the "+defaultDeployment)
	f.String(&e.instance, "instance", "", f.FromCluster(instanceIDs),
		"run in the `instance` with this ID; the end of an ID is enough")
	e.scope = cli.ScopeFlags(f, "the `app`; required if the project has several", cli.DefaultWorkspaceUsage)
	e.conn = cli.ConnectionFlags(f)
	return e
}

// deploymentFinder returns the ID of the deployment of an app in which a command runs by default.
type deploymentFinder func(context.Context, deploymentpb.DeploymentServiceClient, *apppb.Ref) (string, error)

// run runs a command in an instance. If the flags name neither an instance nor a deployment, find chooses the
// deployment. If find is nil, the cluster chooses the deployment that serves.
func (e *execFlags) run(ctx context.Context, env *cli.Env, args []string, find deploymentFinder) error {
	if len(args) == 0 {
		return cli.Usagef("the command is missing after \"--\"")
	}
	sel, err := e.scope.Select(env)
	if err != nil {
		return err
	}
	ref := sel.Ref()
	if e.instance == "" {
		if ref, err = sel.OneApp(); err != nil {
			return err
		}
	}
	if !e.stdin && !e.both && isRedirected(env.Stdin) {
		// Forwarding it unasked would break scripts that run this command in a loop over their own input.
		fmt.Fprintln(env.Stderr, "Warning: the command does not get your standard input. "+
			"Pass -i to forward it, or add </dev/null if the command needs none.")
	}
	return e.conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
		api := deploymentpb.NewDeploymentServiceClient(cc)
		open := &execpb.Open{SessionId: ids.New(), App: ref, Argv: args, Stdin: e.stdin || e.both, Tty: e.tty || e.both}
		if open.InstanceId, err = instanceID(ctx, api, ref, e.instance); err != nil {
			return err
		}
		if open.DeploymentId, err = deploymentID(ctx, api, ref, e.deployment); err != nil {
			return err
		}
		open.Console = e.console
		if open.InstanceId == "" && open.DeploymentId == "" && find != nil {
			if open.DeploymentId, err = find(ctx, api, ref); err != nil {
				return err
			}
		}
		return runExec(client.PreferLeader(ctx), env, cc, open)
	})
}

// isRedirected reports whether stdin is a file or a pipe, and not a device such as a terminal or /dev/null.
func isRedirected(stdin io.Reader) bool {
	file, isFile := stdin.(*os.File)
	if !isFile {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice == 0
}

func execCommand() *cli.Command {
	f := cli.NewFlags()
	e := newExecFlags(f, "one that serves")
	return &cli.Command{
		Synopsis: "Run a command inside an instance",
		Args:     "-- COMMAND [ARG...]",
		Help: `The command runs with the app's environment and PATH. Waypoint exits with the command's exit code, with
128 plus the signal number if a signal killed the command, or with 1 if it could not run.

Signals are forwarded. Without a terminal, a third Ctrl-C closes the session. If a server fails, the session continues
through another server within 10s. "waypoint exec list" lists past sessions, so to run a program named "list", put
"--" before it.`,
		Examples: `waypoint exec -it -- sh
			waypoint exec -app=web -- ps aux
			waypoint exec -i -- sh -c 'cat >/tmp/in' <file`,
		Flags:    f,
		Signals:  true,
		Verbatim: true,
		Run:      func(ctx context.Context, env *cli.Env, args []string) error { return e.run(ctx, env, args, nil) },
	}
}

func runCommand() *cli.Command {
	f := cli.NewFlags()
	e := newExecFlags(f, "newest, released or not")
	e.console = true
	return &cli.Command{
		Synopsis: "Run a task in an instance of the newest version",
		Args:     "-- COMMAND [ARG...]",
		Help: `Use this command to do by hand what before_release does in the project file. For example, migrate the
database between "waypoint deploy" and "waypoint release". The exit code is the task's.

If the app has crashed, the task gets a container with the version's variables and volumes. The app does not start
until the task exits. After a first deployment that has failed, the task runs in that version.

To run a command in the version that currently gets traffic, use "waypoint exec".`,
		Examples: `waypoint run -- rake db:migrate
			waypoint run -it -- sh`,
		Flags:    f,
		Signals:  true,
		Verbatim: true,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			return e.run(ctx, env, args, newestDeployment)
		},
	}
}

// newestDeployment returns the ID of the newest deployment that succeeded, or else of one that was kept after its failure.
func newestDeployment(ctx context.Context, api deploymentpb.DeploymentServiceClient, ref *apppb.Ref) (string, error) {
	reply, err := api.ListDeployments(ctx, &deploymentpb.ListDeploymentsRequest{App: ref})
	if err != nil {
		return "", fmt.Errorf("find the newest deployment: %w", err)
	}
	for _, status := range []deploymentpb.Status{deploymentpb.Status_STATUS_SUCCEEDED, deploymentpb.Status_STATUS_FAILED} {
		for _, d := range reply.GetDeployments() {
			if d.GetStatus() == status {
				return d.GetId(), nil
			}
		}
	}
	return "", errs.New(errs.NotFound, `%s has no deployment in workspace %s; create one with "waypoint deploy"`,
		output.AppPath(ref), ref.GetWorkspace())
}

// runExec runs a command in an instance. A nonzero exit code is returned as an
// error.
func runExec(ctx context.Context, env *cli.Env, cc cli.Conn, open *execpb.Open) error {
	cfg := exec.Config{Open: open, Stdin: env.Stdin, Stdout: env.Stdout, Stderr: env.Stderr}
	sigs := []os.Signal{
		syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2,
	}
	if open.GetTty() {
		cfg.Size = func() *execpb.WindowSize { return windowSize(env) }
		open.Term = env.Getenv("TERM")
		open.Size = cfg.Size()
		sigs = append(sigs, syscall.SIGWINCH)
	}
	raw := open.GetTty() && open.GetStdin() && env.Terminal.Is(env.Stdin)
	lineEnd := "\n"
	if raw {
		lineEnd = "\r\n"
		restore, err := env.Terminal.Raw(env.Stdin)
		if err != nil {
			return fmt.Errorf("exec: set the terminal to raw mode: %w", err)
		}
		defer restore()
	} else if env.Terminal.Is(env.Stderr) {
		cfg.Notice = func(text string) { fmt.Fprintln(env.Stderr, output.Escape(text)) }
	}
	cfg.Waiting = func(text string) { fmt.Fprint(env.Stderr, output.Escape(text), lineEnd) }
	signals, stop := env.Signals(sigs...)
	defer stop()
	cfg.Signals = signals
	code, err := exec.Run(ctx, execpb.NewExecClient(cc), cfg)
	if err == nil && code != 0 {
		return cli.ExitCode(code)
	}
	return err
}

// windowSize returns the size of the terminal, or 24x80 without one.
func windowSize(env *cli.Env) *execpb.WindowSize {
	rows, columns, err := env.Terminal.Size(env.Stdout)
	if err != nil || rows <= 0 || columns <= 0 {
		return &execpb.WindowSize{Rows: 24, Columns: 80}
	}
	return &execpb.WindowSize{Rows: uint32(rows), Columns: uint32(columns)}
}

func execListCommand() *cli.Command {
	f, list := newListFlags()
	var instance string
	var running bool
	f.String(&instance, "instance", "", f.FromCluster(instanceIDs),
		"only sessions in the `instance` with this ID; the end of an ID is enough")
	f.Bool(&running, "running", "only running sessions")
	list.limited(f)
	return &cli.Command{
		Synopsis: "List exec sessions, newest first",
		Help: filterHelp + ` WHO is the subject of the user's token. To run a program named "list", use
"waypoint exec -- list".

EXIT is empty while the command runs, and "?" if its exit code is unknown; -json shows the reason.`,
		Examples: `waypoint exec list -app=web -running`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			return list.filtered(ctx, env, args, func(ctx context.Context, cc cli.Conn, ref *apppb.Ref) error {
				req := &execpb.ListSessionsRequest{App: ref, Running: running, PageSize: uint32(list.limit)}
				var err error
				req.InstanceId, err = instanceID(ctx, deploymentpb.NewDeploymentServiceClient(cc), ref, instance)
				if err != nil {
					return err
				}
				reply, err := execpb.NewExecClient(cc).ListSessions(ctx, req)
				if err != nil {
					return fmt.Errorf("list exec sessions: %w", err)
				}
				table := execTable(env, reply.GetSessions())
				const hint = `No exec sessions. Run "waypoint exec" to open one.`
				return list.conn.Show(env, reply, output.TableOrHint(table, hint))
			})
		},
	}
}

func execTable(env *cli.Env, sessions []*execpb.Session) *output.Table {
	table := output.NewTable("APP", "INSTANCE", "WHO", "STARTED", "DURATION", "EXIT", "COMMAND")
	for _, s := range sessions {
		end := env.Now()
		exit := ""
		if s.GetEndedAt() != nil {
			end = s.GetEndedAt().AsTime()
			exit = "?"
		}
		if s.GetExit() != nil {
			exit = fmt.Sprint(s.GetExit().GetCode())
		}
		who := cmp.Or(s.GetSubject(), s.GetTokenId())
		started := output.Ago(env.Now(), s.GetStartedAt())
		duration := end.Sub(s.GetStartedAt().AsTime()).Round(time.Second)
		table.Row(
			output.AppPath(s.GetApp()),
			output.ShortID(s.GetInstanceId()),
			who,
			started,
			duration.String(),
			exit,
			commandLine(s),
		)
	}
	return table
}

const maxShownCommand = 60 // characters

// commandLine quotes a command like a shell and shortens it for a table.
func commandLine(s *execpb.Session) string {
	words := make([]string, len(s.GetArgv()))
	for i, word := range s.GetArgv() {
		if word == "" || strings.ContainsFunc(word, needsQuotes) {
			word = strconv.Quote(word)
		}
		words[i] = word
	}
	line := []rune(strings.Join(words, " "))
	if len(line) > maxShownCommand || s.GetArgvCut() {
		line = append(line[:min(len(line), maxShownCommand-1)], '…')
	}
	return string(line)
}

func needsQuotes(r rune) bool { return unicode.IsSpace(r) || !unicode.IsPrint(r) || r == '"' }
