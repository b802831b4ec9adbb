//go:build hosts && amd64

package hosts

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"waypoint/api/deploymentpb"
	"waypoint/api/historypb"
	"waypoint/api/jobpb"
	"waypoint/test/clocks"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/s3"
)

// scaledDown adapts servers to a year of a few minutes. With shorter histories, a few deployments fill them as a real year does.
// Each step of time ends the leader's term, so a leader must clean up within seconds.
var scaledDown = []clocks.Edit{
	{File: "agent/leader/jobs/jobs.go", Old: "c.JobsKeep, 1000", New: "c.JobsKeep, 6"},
	{File: "agent/leader/jobs/jobs.go", Old: "c.OperationsKeep, 100", New: "c.OperationsKeep, 3"},
	{File: "agent/leader/jobs/jobs.go", Old: "c.SessionsKeep, 10_000", New: "c.SessionsKeep, 60"},
	{File: "agent/leader/jobs/jobs.go", Old: "c.PruneEvery, time.Minute", New: "c.PruneEvery, 3*time.Second"},
	{File: "agent/leader/journal/prune.go", Old: "pruneEvery = 30 * time.Minute", New: "pruneEvery = 5 * time.Second"},
	{File: "agent/leader/layers/layers.go", Old: "retryPause = 17 * time.Minute", New: "retryPause = 5 * time.Second"},
	{File: "agent/leader/trash/trash.go", Old: "every = 10 * time.Minute, 6 * time.Hour", New: "every = 5 * time.Second, 10 * time.Second"},
}

// agingApps are the sites by their projects: one with a volume, and one with PostgreSQL.
var agingApps = map[string]App{
	"notes":     notes("https://notes." + Domain + "/"),
	"guestbook": guestbook("https://web." + Domain + "/"),
}

// agingCluster is a cluster with an ACME server and a bucket, for all of which the test lets time pass.
type agingCluster struct {
	lab          *Lab
	world        *world
	clocks       *clocks.Clocks
	store        *s3.Store
	recoveryFile string

	roots        *x509.CertPool  // of the ACME server
	certificates map[string]bool // the serial numbers that visitors have seen
	confirmed    []string        // the records that both sites have confirmed
	records      int             // how many records were sent
	deployments  int
}

func startAgingCluster(t *testing.T) *agingCluster {
	programs := t.TempDir()
	clocks.Build(t, programs, scaledDown, "cmd/waypoint", "cmd/waypoint-entrypoint", "cmd/waypoint-member")
	l := startNetwork(t)
	l.Use(programs)
	c := &agingCluster{
		lab:          l,
		world:        &world{Lab: l},
		clocks:       clocks.New(t, filepath.Join(l.dir, "clocks"), "laptop", "a", "b", "c", "d", "e", "f"),
		recoveryFile: filepath.Join(l.dir, "waypoint.recovery"),
		roots:        x509.NewCertPool(),
		certificates: map[string]bool{},
	}
	l.Add(Ready, "a", "b", "c")
	c.store = s3.ServeWithClock(t, l.Listen(), c.clocks.Now)
	c.world.startACME("LD_PRELOAD=" + c.clocks.Library("laptop"))
	root, err := os.ReadFile(c.world.trusted)
	must.NoError(t, err)
	c.roots.AppendCertsFromPEM(root)
	return c
}

// setUp turns off patching, and makes restore tests rare. Otherwise each step would have a round of both.
// It turns off automatic drains too: a step ends all sessions of the mesh, and a new one can take 5 s, like a broken link.
func (c *agingCluster) setUp(l *Lab) {
	runWithStoreKey(l, "machine", "init", "root@a", "root@b", "ubuntu@c", "-domain="+Domain, "-patch-window=off",
		"-acme="+acmeDirectory, "-acme-email=ops@example.com", "-backup="+bucketLocation, "-backup-endpoint="+c.store.Endpoint,
		"-backup-store-ca="+saveAuthority(l, c.store), "-recovery-file="+c.recoveryFile)
	l.Waypoint("backup", "setup", "-test-every=180d")
	l.Waypoint("machine", "settings", "-automatic-drains=false")
	c.deployGuestbook(l)
	c.deployNotes(l)
	c.pass(l, day)
	c.visit(l)
	c.awaitWell(l)

	// Without this, a test in which Docker or the containers keep the real time would pass.
	const ofEngineAndContainer = `date --date="$(docker info --format='{{.SystemTime}}')" +%s
		docker exec --user=postgres "$(docker ps --quiet --filter=name=guestbook-db-[0-9] | head -1)" date +%s`
	for _, printed := range strings.Fields(l.Machine("a").Run(ofEngineAndContainer)) {
		seconds, err := strconv.ParseInt(printed, 10, 64)
		must.NoError(l.t, err)
		if at := time.Unix(seconds, 0); c.clocks.Now().Sub(at).Abs() > time.Hour {
			l.t.Fatalf("a clock shows %s instead of %s", at, c.clocks.Now())
		}
	}
}

// deployNotes deploys a version with a layer of its own.
func (c *agingCluster) deployNotes(l *Lab) {
	c.deployments++
	files := filesOf(l, "testdata/notes")
	files["waypoint.hcl"] = fmt.Sprintf(notesProject, "notes", "", "")
	files["Dockerfile"] += "COPY picture.png /var/www/html/\n"
	files["picture.png"] = string(Picture(strconv.Itoa(c.deployments)))
	_, err := Output(upCommand(l, "notes", files))
	must.NoError(l.t, err)
}

func (c *agingCluster) deployGuestbook(l *Lab) {
	_, err := Output(upCommand(l, "guestbook", nil, "-force"))
	must.NoError(l.t, err)
}

// pass lets time pass while no job runs, and returns when both sites have a new backup. To the leader, all machines seem
// silent for an instant, which may cancel a backup. The cluster repeats that within an hour, so the test lets hours pass.
func (c *agingCluster) pass(l *Lab, duration time.Duration) {
	l.t.Helper()
	began, since := time.Now(), c.clocks.Now().Add(duration)
	wantBackups := func() error {
		return cmp.Or(c.wantBackupSince(l, "guestbook", since), c.wantBackupSince(l, "notes", since))
	}
	for _, step := range []time.Duration{duration, time.Hour, time.Hour, time.Hour} {
		awaitIdle(l)
		if wantBackups() == nil {
			break
		}
		c.clocks.Pass(l.t, step)
		err := harness.Within(l.t.Context(), 15*time.Second, wantBackups)
		if err == nil {
			break
		}
		l.t.Log(err)
	}
	l.Until(recovery, wantBackups)
	l.t.Logf("it is %s, after %s", since.Format(time.DateOnly), time.Since(began).Round(time.Second))
}

func awaitIdle(l *Lab) {
	l.t.Helper()
	l.Until(2*recovery, func() error { return wantIdle(l) })
}

func wantIdle(l *Lab) error {
	var list jobpb.ListResponse
	err := askJSON(l, &list, "job", "list", "-all", "-state=queued", "-state=running")
	for _, job := range list.GetJobs() {
		err = errors.Join(err, fmt.Errorf("job %s has not ended: %v", job.GetId(), job.GetSpec()))
	}
	for _, m := range l.Machines {
		// A database's own backup is no job. The command fails on a machine that is off.
		if found, _ := m.Try(`pgrep --list-full --full '^pgbackrest .*(backup|expire|restore)'`); found != "" {
			err = errors.Join(err, fmt.Errorf("machine %s runs %s", m.Name, found))
		}
	}
	return err
}

// wantBackupSince also fails if the newest backup is dated in the future.
func (c *agingCluster) wantBackupSince(l *Lab, project string, since time.Time) error {
	var list historypb.Listing
	err := askJSON(l, &list, "backup", "list", "-project="+project)
	saved := list.GetCheckpoints()
	if err != nil || len(saved) == 0 {
		return errors.Join(err, fmt.Errorf("%s has no backup in the bucket", project))
	}
	at := saved[len(saved)-1].GetTakenAt().AsTime()
	if at.Before(since.Add(-time.Minute)) || at.After(c.clocks.Now().Add(time.Minute)) {
		return fmt.Errorf("it is %s, and the newest backup of %s is of %s", c.clocks.Now(), project, at)
	}
	return nil
}

// hoursWithBackups returns each hour of which a site has a backup in the bucket. Two backups of one hour count once, because
// only the later one stays for long.
func (c *agingCluster) hoursWithBackups(l *Lab) (hours []string) {
	for project := range agingApps {
		var list historypb.Listing
		must.NoError(l.t, askJSON(l, &list, "backup", "list", "-project="+project))
		for _, checkpoint := range list.GetCheckpoints() {
			hours = append(hours, project+"@"+checkpoint.GetTakenAt().AsTime().Format("2006-01-02T15"))
		}
	}
	return slices.Compact(hours)
}

// visit writes a record to both sites through each machine that is on, and checks all records so far.
// Like a browser, it wants a certificate that is valid at the right time.
func (c *agingCluster) visit(l *Lab) {
	l.t.Helper()
	for _, m := range l.Machines {
		if !m.Running() {
			continue
		}
		client := DialFunc(l.Dial).clientOf(m.Addr)
		client.Transport.(*http.Transport).TLSClientConfig = &tls.Config{RootCAs: c.roots, Time: c.clocks.Now, VerifyConnection: c.noteCertificate}
		l.Until(recovery, func() error { return c.write(l, client) })
		for project, app := range agingApps {
			var missing []string
			l.Until(recovery, func() (err error) {
				missing, err = app.Missing(l.t.Context(), client, c.confirmed)
				return err
			})
			if len(missing) > 0 {
				l.t.Fatalf("%s lacks the records %v", project, missing)
			}
		}
	}
}

func (c *agingCluster) noteCertificate(state tls.ConnectionState) error {
	c.certificates[state.PeerCertificates[0].SerialNumber.String()] = true
	return nil
}

func (c *agingCluster) write(l *Lab, client *http.Client) error {
	c.records++
	name := "record" + strconv.Itoa(c.records)
	for _, app := range agingApps {
		if err := app.Write(l.t.Context(), client, name); err != nil {
			return err
		}
	}
	c.confirmed = append(c.confirmed, name)
	return nil
}

// awaitWhole waits until these machines have all their roles again, and the status is clean.
func (c *agingCluster) awaitWhole(l *Lab, names ...string) {
	l.t.Helper()
	c.visit(l)
	l.Until(5*time.Minute, func() error { return l.wantOutput("3 of 3 members", "database", "status", "-project=guestbook") })
	l.awaitCluster(names...)
	awaitVolumes(l, "notes", isWhole)
	c.awaitWell(l)
}

// awaitWell waits until the status has no problem, and any machine could go off.
func (c *agingCluster) awaitWell(l *Lab) {
	l.t.Helper()
	awaitIdle(l)
	c.clocks.Pass(l.t, 10*time.Minute) // This saves the wait for the work that is done every few minutes.
	l.Until(2*recovery, func() error {
		problems, err := problemsOf(l)
		for _, p := range problems {
			if p.GetKind() != "system-outdated" { // The lab's Debian reaches its end of life meanwhile.
				err = errors.Join(err, fmt.Errorf("%s: %s: %s", p.GetKind(), p.GetTitle(), p.GetDetail()))
			}
		}
		return errors.Join(err, wantIdle(l), l.wantOutput("", "machine", "check"))
	})
}

func wantProblem(l *Lab, kind string) error {
	problems, err := problemsOf(l)
	if err == nil && !slices.ContainsFunc(problems, func(p *deploymentpb.Problem) bool { return p.GetKind() == kind }) {
		err = fmt.Errorf("the status lacks the problem %s: %v", kind, problems)
	}
	return err
}

// problemsOf returns the problems of the cluster and of all projects.
func problemsOf(l *Lab) ([]*deploymentpb.Problem, error) {
	printed, err := Output(l.Laptop("env", "--chdir=/", "waypoint", "status", "-json"))
	if err != nil {
		return nil, err
	}
	var status deploymentpb.StatusResponse
	err = protojson.Unmarshal([]byte(printed), &status)
	return status.GetProblems(), err
}
