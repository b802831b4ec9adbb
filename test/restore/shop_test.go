//go:build linux

package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"waypoint/api/checkpointpb"
	"waypoint/internal/wait"
	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/s3"
)

// patience limits each wait. It is long because other tests keep the cores busy.
const patience = 3 * time.Minute

// binDir has the programs of this source.
var binDir string

func TestMain(m *testing.M) {
	os.Exit(dockerd.MainParallel(m, func() int { return harness.Main(&binDir, m.Run) }))
}

// shop is a cluster of one server with the project "shop". That has the database "db", and the app "web" with a volume
// at /uploads.
type shop struct {
	*testing.T
	cluster   *harness.Cluster
	volumeDir string // the store of volumes, if there is a machine
	onlyFiles bool   // the project lacks the database
}

// newShop prepares a cluster that containers can reach. It starts no server.
func newShop(t *testing.T, programs string) shop {
	dockerd.NeedImage(t, dockerd.Restic)
	c := harness.ForTest(t, programs)
	addr := harness.Address(dockerd.Addr(t))
	c.Host = func(harness.Role, int) harness.Host { return addr }
	c.WorkDir = t.TempDir()
	return shop{T: t, cluster: c}
}

// write writes a file of the project's folder.
func (s shop) write(name, text string) {
	s.Helper()
	must.NoError(s, os.WriteFile(filepath.Join(s.cluster.WorkDir, name), []byte(text), 0o600))
}

func (s shop) command(args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(s.Context(), wait.Scaled(3*patience))
	s.Cleanup(cancel)
	return s.cluster.Command(ctx, args...)
}

// run runs a command that must succeed, and logs and returns all that it prints.
func (s shop) run(args ...string) string {
	s.Helper()
	began := time.Now()
	printed := harness.Prints(s, s.command(args...), 0, "")
	s.Logf("That has taken %s.", time.Since(began).Round(time.Second))
	return printed
}

// output runs a command that must succeed, and returns its standard output.
func (s shop) output(args ...string) string {
	s.Helper()
	printed, err := s.cluster.Run(s.Context(), args...)
	must.NoError(s, err)
	return strings.TrimSpace(printed)
}

// find returns the first group of a pattern in a text.
func (s shop) find(pattern, text string) string {
	s.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		s.Fatalf("%s is missing in\n%s", pattern, text)
	}
	return match[1]
}

// startDaemon runs a command until the test ends, and logs the end of its output if the test has failed.
func (s shop) startDaemon(args ...string) {
	s.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var log strings.Builder
	cmd := s.cluster.Command(ctx, args...)
	cmd.Stdout, cmd.Stderr = &log, &log
	s.Cleanup(func() {
		cancel()
		_ = cmd.Wait() // It reports the cancellation.
		if s.Failed() {
			s.Logf("the last lines of %q:\n%s", args[:2], log.String()[max(0, log.Len()-4000):])
		}
	})
	must.NoError(s, cmd.Start())
}

func (s shop) startStore() *s3.Store { return s3.StartInMemory(s.T, dockerd.Addr(s)+":0") }

// setUpBucket gives the cluster a bucket, and returns the path of its recovery file.
func (s shop) setUpBucket(store *s3.Store) string {
	s.Helper()
	dir := s.TempDir()
	must.NoError(s, os.WriteFile(filepath.Join(dir, "ca.pem"), []byte(store.CA), 0o600))
	cmd := s.command("backup", "setup", "s3://"+s3.Bucket+"/waypoint", "-endpoint="+store.Endpoint, "-store-ca=ca.pem")
	cmd.Dir = dir
	cmd.Env = append(cmd.Env, "AWS_ACCESS_KEY_ID="+s3.AccessKeyID, "AWS_SECRET_ACCESS_KEY="+s3.SecretAccessKey)
	harness.Prints(s, cmd, 0, "backups go to")
	return filepath.Join(dir, "waypoint.recovery")
}

// now returns a value for -at that lies after all that has happened, and before all that follows.
func (s shop) now() string {
	at := time.Now().Truncate(time.Second).Add(time.Second)
	must.NoError(s, harness.Pause(s.Context(), time.Until(at)+time.Second))
	return "-at=" + at.UTC().Format(time.RFC3339)
}

// awaitJournal waits until the bucket's journal has all that the site has written so far.
func (s shop) awaitJournal() {
	s.Helper()
	since := time.Now()
	must.NoError(s, harness.Until(s.Context(), patience, func() error {
		printed, failure := s.command("backup", "status", "-json").Output()
		var status checkpointpb.StatusResponse
		if err := protojson.Unmarshal(printed, &status); err != nil { // The exit code may be about something else.
			return errors.Join(failure, err)
		}
		if all := status.GetWorkspaces(); len(all) == 0 || !all[0].GetJournalTo().AsTime().After(since) {
			return fmt.Errorf("the journal is behind: %s", printed)
		}
		return nil
	}))
}

// savedID finds the ID of a backup in the output of "waypoint backup now". Release 0.4 says "checkpoint".
const savedID = `(?:backup|checkpoint) (\w{26}) of`

// shell runs a script in the app.
func (s shop) shell(script string) string {
	s.Helper()
	return s.output("exec", "-project=shop", "-app=web", "--", "sh", "-ec", script)
}

func (s shop) sql(database, statement string) string {
	s.Helper()
	return s.output("database", "connect", "-project=shop", database, "--", "-qAt", "-c", statement)
}

// createData makes the table and the files that paint changes.
func (s shop) createData() {
	s.Helper()
	if !s.onlyFiles {
		s.sql("db", "CREATE TABLE colors (id serial, color text)")
	}
	s.shell("cd /uploads; mkdir -m 750 colors; chown 70:71 colors; ln -s colors link")
}

// paint adds a row and a file with a color, and overwrites the file "newest".
func (s shop) paint(color string) {
	s.Helper()
	if !s.onlyFiles {
		s.sql("db", "INSERT INTO colors (color) VALUES ('"+color+"')")
	}
	s.shell("cd /uploads; echo " + color + " | tee colors/" + color + " >newest")
}

// rows returns the colors in a database, sorted and separated by spaces.
func (s shop) rows(database string) string {
	s.Helper()
	return s.sql(database, "SELECT string_agg(color, ' ' ORDER BY color) FROM colors")
}

// wantData ends the test unless the rows and the files have exactly the colors, and the app has the version. The colors
// must have been painted in alphabetical order.
func (s shop) wantData(version string, colors ...string) {
	s.Helper()
	all := strings.Join(colors, " ")
	if !s.onlyFiles {
		if got := s.rows("db"); got != all {
			s.Fatalf("the rows are %q, want %q", got, all)
		}
	}
	got := s.shell(`cd /uploads; echo $(cat /version): $(cat link/*), $(cat newest), $(stat -c '%u:%g %a' colors)`)
	if want := version + ": " + all + ", " + colors[len(colors)-1] + ", 70:71 750"; got != want {
		s.Fatalf("the app finds %q, want %q", got, want)
	}
}
