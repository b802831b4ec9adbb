// Package datacheck counts the files and rows of a workspace, so that a rehearsal sees what an update deletes. It runs commands
// in the workspace's instances, with the clients that their images have.
//
// It must not know how apps are deployed.
package datacheck

import (
	"context"
	_ "embed"
	"fmt"
	"strconv"
	"strings"
	"time"

	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/api/jobpb"
	"waypoint/client/exec"
	"waypoint/database"
	"waypoint/database/inapp"
	"waypoint/database/primary"
	"waypoint/errs"
	"waypoint/internal/census"
	"waypoint/internal/shorten"
	"waypoint/runner/job"
)

// CompareStage is the name of the stage whose message says what was compared.
const CompareStage = "compare data"

const (
	// commandLimit is how long one count may take. What takes longer is reported as not counted.
	commandLimit = 10 * time.Minute
	// maxOutput is how many bytes a count may print.
	maxOutput = 16 << 20
	// maxNamed is how many losses or gaps a message names.
	maxNamed = 5
)

var (
	//go:embed postgres.sh
	postgresScript string
	//go:embed mysql.sh
	mysqlScript string
)

// Baseline is the data of a job's workspace before an update.
type Baseline struct {
	job    *job.Job
	before *census.Census
}

// Take counts the data of the job's workspace in a stage. With -skip-checks it returns nil, which compares nothing.
func Take(ctx context.Context, j *job.Job) (*Baseline, error) {
	if j.Spec.GetSkipChecks() {
		return nil, nil
	}
	b := &Baseline{job: j}
	err := j.Stage("count data", "", func() (_ string, err error) {
		b.before, err = count(ctx, j)
		return census.Totals(b.before, b.before), err
	})
	return b, err
}

// Compare counts again in a stage, which fails if much is gone.
func (b *Baseline) Compare(ctx context.Context) error {
	if b == nil {
		return nil
	}
	return b.job.Stage(CompareStage, "", func() (string, error) {
		after, err := count(ctx, b.job)
		if err != nil {
			return "", err
		}
		losses, ignored := census.Losses(b.before, after)
		if len(losses) > 0 {
			return "", errs.New(errs.Conflict, "the update deletes data: %s%s", list(losses), jobpb.SkipChecksHint)
		}

		message := "no large loss among " + census.Totals(b.before, after)
		if len(ignored) > 0 {
			message += "; ignored: " + list(ignored)
		}
		if gaps := census.Gaps(b.before, after); len(gaps) > 0 {
			message += "; not counted: " + list(gaps)
		}
		return message, nil
	})
}

func list(texts []string) string {
	if len(texts) > maxNamed {
		return fmt.Sprintf("%s; and %d more", strings.Join(texts[:maxNamed], "; "), len(texts)-maxNamed)
	}
	return strings.Join(texts, "; ")
}

// counter adds to a census. What it cannot count becomes an item too.
type counter struct {
	*job.Job
	found *census.Census
}

// count returns what it has found, also with an error.
func count(ctx context.Context, j *job.Job) (*census.Census, error) {
	c := counter{j, &census.Census{}}
	status, err := deploymentpb.NewDeploymentServiceClient(j.Conn).Status(ctx, &deploymentpb.StatusRequest{App: j.AppRef("")})
	if err != nil {
		return c.found, fmt.Errorf("list the apps: %w", err)
	}
	for _, app := range status.GetApps() {
		c.countApp(ctx, app.GetReleased())
	}
	request := &databasepb.ListDatabasesRequest{App: j.AppRef("")}
	databases, err := databasepb.NewDatabaseServiceClient(j.Conn).ListDatabases(ctx, request)
	if err != nil {
		return c.found, fmt.Errorf("list the databases: %w", err)
	}
	for _, db := range databases.GetDatabases() {
		c.countDatabase(ctx, db)
	}
	return c.found, context.Cause(ctx)
}

func (c counter) skip(key, what string, reason error) {
	c.found.Add(census.Item{Kind: census.Uncounted, Key: key, Title: fmt.Sprintf("%s (%s)", what, shorten.Line(reason.Error(), 200))})
}

// countApp counts the volumes of an app, and the rows of the database servers that have their files there.
func (c counter) countApp(ctx context.Context, d *deploymentpb.Deployment) {
	name := d.GetApp().GetApp()
	// Outside of a container, the mounts are those of the machine.
	if d.GetPlugin() != "docker" || d.IsTask() || d.IsOver() || d.GetInstances() == 0 {
		return
	}
	if !d.GetEntrypoint() {
		if len(d.GetStorage().GetVolumes()) > 0 {
			c.skip("app "+name+":", "the volumes of "+name, errs.New(errs.Conflict, "it runs without the entrypoint"))
		}
		return
	}
	open := func(argv ...string) *execpb.Open {
		return &execpb.Open{App: d.GetApp(), DeploymentId: d.GetId(), Argv: argv}
	}
	printed, err := c.run(ctx, open("/proc/self/exe", "--census"))
	var items []census.Item
	if err == nil {
		items, err = census.Decode(printed)
	}
	if err != nil {
		c.skip("app "+name+":", "the volumes of "+name, err)
		return
	}
	for _, item := range items {
		switch {
		case item.Kind == census.Columns:
			c.found.Add(item)
		case item.Kind != census.Server:
			item.Title += " of " + name
			c.found.Add(item)
		case item.Title == census.PostgreSQL:
			c.countServer(ctx, item.Key, name, open(countPostgres()...))
		case item.Title == census.MySQL:
			c.countServer(ctx, item.Key, name, open(countMySQL()...))
		default:
			c.skip(item.Key, "the rows of "+name, errs.New(errs.Unimplemented, "%s is not supported", item.Title))
		}
	}
}

// countPostgres and countMySQL return the commands that count in an app.
func countPostgres() []string {
	client := inapp.Client(inapp.Postgres, "admin", "--dbname=template1")
	return append([]string{"sh", "-c", postgresScript, "count"}, client...)
}

func countMySQL() []string {
	return append([]string{"sh", "-c", mysqlScript, "count"}, inapp.Client(inapp.MySQL, "admin")...)
}

func (c counter) countDatabase(ctx context.Context, status *databasepb.Status) {
	db := status.GetDatabase()
	key := "database " + db.Name() + ":"
	if db.GetSpec().GetEngine() != "postgres" {
		c.skip(key, "database "+db.Name(), errs.New(errs.Unimplemented, "%s is not supported", db.GetSpec().GetEngine()))
		return
	}
	open, err := primary.Session(status, database.ActionShell, "admin")
	if err != nil {
		c.skip(key, "the rows of "+db.Name(), err)
		return
	}
	open.Argv = append([]string{"sh", "-c", postgresScript, "count"}, open.Argv...)
	c.countServer(ctx, key, db.Name(), open)
}

// countServer runs a script that prints the count, name and columns of a table on each line. Apps that only mount the files
// of a server fail at that, which matters only if no other app succeeds.
func (c counter) countServer(ctx context.Context, key, name string, open *execpb.Open) {
	scope := key + "tables/"
	if c.found.Has(census.Scope, scope) {
		return
	}
	printed, err := c.run(ctx, open)
	var tables []census.Item
	if err == nil {
		tables, err = parseTables(printed, scope, name)
	}
	if err != nil {
		c.skip(scope, "the rows of "+name, err)
		return
	}
	c.found.Remove(census.Uncounted, scope)
	c.found.Add(census.Item{Kind: census.Scope, Key: scope, Scope: scope, Title: "the rows of " + name})
	c.found.Add(tables...)
}

func parseTables(printed, scope, server string) (tables []census.Item, _ error) {
	for line := range strings.Lines(printed) {
		counted, columns, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		number, name, _ := strings.Cut(counted, " ")
		rows, err := strconv.ParseInt(number, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("its client has printed %.80q", line)
		}
		_, table, _ := strings.Cut(name, ".")
		title := "table " + name + " of " + server
		tables = append(tables,
			census.Item{Kind: census.KindOfTable(table), Key: scope + name, Scope: scope, Title: title, Count: rows},
			census.Item{Kind: census.Columns, Key: scope + name, Title: columns})
	}
	return tables, nil
}

// run returns the output of a command, which must succeed.
func (c counter) run(ctx context.Context, open *execpb.Open) (string, error) {
	if only := c.Spec.GetApp(); only != "" && only != open.GetApp().GetApp() {
		return "", errs.New(errs.PermissionDenied, "rehearse without -app")
	}
	ctx, cancel := context.WithTimeoutCause(ctx, commandLimit, errs.New(errs.Deadline, "no result within %s", commandLimit))
	defer cancel()
	open.JobId, open.JobAttempt = c.Fence.GetJobId(), c.Fence.GetAttempt()
	var out boundedText
	var complaint shorten.Tail
	code, err := exec.Run(ctx, execpb.NewExecClient(c.Conn), exec.Config{Open: open, Stdout: &out, Stderr: &complaint})
	switch {
	case ctx.Err() != nil:
		return "", context.Cause(ctx)
	case err != nil:
		return "", err
	case code != 0:
		return "", complaint.Explain(fmt.Errorf("exit code %d", code))
	case out.isCut:
		return "", errs.New(errs.Invalid, "it has too many tables or directories")
	}
	return out.String(), nil
}

// boundedText keeps up to maxOutput bytes.
type boundedText struct {
	text  []byte
	isCut bool
}

func (b *boundedText) Write(p []byte) (int, error) {
	b.isCut = b.isCut || len(b.text)+len(p) > maxOutput
	if !b.isCut {
		b.text = append(b.text, p...)
	}
	return len(p), nil
}

func (b *boundedText) String() string { return string(b.text) }
