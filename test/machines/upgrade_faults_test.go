//go:build faults

package machines_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/api/databasepb"
	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/machines"
	"waypoint/test/must"
	"waypoint/test/released"
	"waypoint/test/s3"
)

// oldRelease is the release that the upgrades start from. It is the first one with databases, whose members had no
// supervisor. Package hosts tests the upgrade from the newest release.
const oldRelease = "0.2"

// filesApp is a second app of the guestbook. It has a volume with backups on the other machines.
const filesApp = `
app "files" {
  path = "files"
  build {
    use "docker" {}
  }
  deploy {
    use "docker" {
      volumes = ["uploads:/data"]
    }
  }
  backup {
    volume = "uploads"
  }
}
`

// upgradedSite is the guestbook on three machines, which a guest signs all the time.
type upgradedSite struct {
	t     *testing.T
	ctx   context.Context
	swarm *machines.Swarm
	guest *harness.Guest
}

// TestUpgradeKeepsData runs a database and a volume with the programs of the old release, which also back them up. It upgrades
// one machine after the other, and restores those backups, before and after the first "up" of this build.
func TestUpgradeKeepsData(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 25*time.Minute)
	t.Cleanup(cancel)
	site := startOldRelease(t, ctx)
	site.inVolume("echo precious >index.html")
	site.sees("to n", "volume", "backup")
	site.sees("Backed up db", "database", "backup")
	site.sql("db", "CREATE TABLE notes AS SELECT 'precious' AS note")
	backedUp := site.nextSecond()
	site.sql("db", "UPDATE notes SET note = 'newer'")
	site.inVolume("echo newer >index.html")

	site.upgradeMachines(laterReleases(t, ctx)...)
	site.addsSupervisor()
	site.upgradeMachines(binDir)
	site.sees("is finalized", "operator", "upgrade", "finalize", "-auto-approve")
	site.keepsAll("the upgrade", "newer")
	site.restartsWithOldImage()
	site.restoresDatabase("before-up", backedUp)
	site.restoresVolume(backedUp)

	site.inVolume("echo newest >index.html")
	site.sees("3 of 3 members", "up", "-force")
	site.keepsAll(`the first "up"`, "newest")
	expectSupervisors(t, ctx, site.swarm, 3)
	site.sees("Restored and checked", "database", "backup", "-test")
	site.restoresDatabase("after-up", backedUp)
	site.restoresVolume(backedUp)

	site.runScript(filepath.Join("../released/testdata", oldRelease, "machines/json.sh"))
	site.keepsAll("the script of the release", "precious")
}

// laterReleases returns the directories with the programs of each release after the old one.
func laterReleases(t *testing.T, ctx context.Context) []string {
	t.Helper()
	var path []string
	for _, release := range []string{"0.3", "0.4", "0.5", "0.6", "0.7"} {
		path = append(path, buildRelease(t, ctx, release))
	}
	return path
}

// buildRelease returns the directory with the programs of a release.
func buildRelease(t *testing.T, ctx context.Context, release string) string {
	t.Helper()
	build := exec.CommandContext(ctx, "../../scripts/build-released", release)
	build.Stderr = os.Stderr
	dir, err := build.Output()
	must.NoError(t, err)
	return strings.TrimSpace(string(dir))
}

// startOldRelease deploys the site with the programs of the old release. The database's backups go to a bucket.
func startOldRelease(t *testing.T, ctx context.Context) *upgradedSite {
	t.Helper()
	s := startServersOf(t, ctx, buildRelease(t, ctx, oldRelease))
	s.OwnState = true
	must.NoError(t, s.User.Load(ctx, dockerd.Patroni()))
	must.NoError(t, s.Load(ctx, dockerd.Restic))
	startRunners(t, ctx, s)

	dir := filepath.Join(s.Cluster.Dir, "guestbook")
	s.Cluster.WorkDir = dir
	must.NoError(t, harness.CopyGuestbook(dir, "../../examples/guestbook"))
	must.NoError(t, os.Mkdir(filepath.Join(dir, "files"), 0o700))
	const dockerfile = "FROM busybox\nCMD [\"sh\", \"-c\", \"exec httpd -f -p $PORT -h /data\"]\n"
	must.NoError(t, os.WriteFile(filepath.Join(dir, "files", "Dockerfile"), []byte(dockerfile), 0o600))
	store := s3.Start(t, "10.78.0.254:0") // where the machines reach the test
	change(t, s, `"17"`, `"`+dockerd.PostgresMajor()+`"`)
	change(t, s, `database "db" {`, `database "db" {`+"\nbackup {\n"+store.Attributes("guestbook")+"password = \"a long password\"\n}")
	change(t, s, `app "web" {`, filesApp+`app "web" {`)

	site := &upgradedSite{t: t, ctx: ctx, swarm: s}
	site.sees("3 of 3 members", "up")
	site.guest = harness.StartGuest(ctx, host, s.Cluster.Nodes...)
	t.Cleanup(site.guest.Stop)
	return site
}

func (u *upgradedSite) sees(want string, args ...string) string {
	u.t.Helper()
	return sees(u.t, u.ctx, u.swarm, want, args...)
}

// sql runs a statement in a database, and returns its rows.
func (u *upgradedSite) sql(database, statement string) string {
	u.t.Helper()
	return strings.TrimSpace(u.sees("", "database", "connect", database, "--", "--no-align", "--tuples-only", "--command="+statement))
}

// inVolume runs a script in the volume, once an instance is connected, and returns what it prints.
func (u *upgradedSite) inVolume(script string) string {
	u.t.Helper()
	within(u.t, u.ctx, 2*time.Minute, func() error {
		_, err := u.swarm.Cluster.Run(u.ctx, "exec", "-app=files", "--", "true")
		return err
	})
	return strings.TrimSpace(u.sees("", "exec", "-app=files", "--", "sh", "-ec", "cd /data; "+script))
}

// nextSecond waits for the next full second, and returns it as a value for -at.
func (u *upgradedSite) nextSecond() string {
	u.t.Helper()
	next := time.Now().Add(time.Second).Truncate(time.Second)
	must.NoError(u.t, harness.Pause(u.ctx, time.Until(next)))
	return next.UTC().Format(time.RFC3339)
}

// upgradeMachines follows docs/operations/by-hand.md, for one directory of programs after the other.
func (u *upgradedSite) upgradeMachines(path ...string) {
	u.t.Helper()
	c := u.swarm.Cluster
	for _, programs := range path {
		u.sees("Safe: 3 servers", "operator", "upgrade", "check", "-target="+filepath.Join(programs, "waypoint"))
		for _, node := range c.Nodes {
			u.sees("", "operator", "upgrade", "drain", node.Name)
			node.Bin = programs
			must.NoError(u.t, node.Restart(u.ctx))
			u.guest.Through(c.Nodes...)
		}
	}
	u.sees("Backed up db", "database", "backup") // The old command line works with the new servers.
	c.Bin = path[len(path)-1]
	for _, m := range u.swarm.Machines {
		must.NoError(u.t, u.swarm.RestartRunner(u.ctx, m))
	}
	u.sees("Nothing to upgrade", "operator", "upgrade", "check")
}

// addsSupervisor does what this build's check demands, since the images of the old release lack the supervisor.
func (u *upgradedSite) addsSupervisor() {
	u.t.Helper()
	c := u.swarm.Cluster
	previous := c.Bin
	c.Bin = binDir
	harness.Prints(u.t, c.Command(u.ctx, "operator", "upgrade", "check"), 1, "waypoint-member")
	c.Bin = previous

	u.sees("3 of 3 members", "up", "-force")
	u.keepsAll("adding the supervisor", "newer")
	c.Bin = binDir
	u.sees("Safe: 3 servers", "operator", "upgrade", "check")
	c.Bin = previous
}

// restartsWithOldImage kills a member whose image is of the previous release. It must come back with the scripts that the new servers send.
func (u *upgradedSite) restartsWithOldImage() {
	u.t.Helper()
	machine := u.swarm.Machines[len(u.swarm.Machines)-1]
	killed, err := machine.Container(u.ctx, "volume=/waypoint/data")
	must.NoError(u.t, err)
	must.NoError(u.t, killed.Kill(u.ctx))
	within(u.t, u.ctx, 3*time.Minute, func() error {
		next, err := machine.Container(u.ctx, "volume=/waypoint/data")
		if err == nil {
			_, err = machine.Docker(u.ctx, "exec", next.ID, "pg_isready", "--host=/tmp")
		}
		return err
	})
	u.keepsAll("a restart with the old image", "newer")
	expectSupervisors(u.t, u.ctx, u.swarm, 3)
}

// keepsAll checks that the site is healthy, and has every confirmed entry and the expected file.
func (u *upgradedSite) keepsAll(event, file string) {
	u.t.Helper()
	must.NoError(u.t, u.guest.Await(u.ctx, 20, 2*time.Minute))
	within(u.t, u.ctx, 3*time.Minute, func() error {
		var list databasepb.ListDatabasesResponse
		if err := u.swarm.Cluster.Query(u.ctx, &list, "database", "status", "db"); err != nil {
			return err
		}
		if status := list.GetDatabases()[0]; !status.GetHealthy() || status.GetBackupAlarm() != "" {
			return fmt.Errorf("after %s: %s; %s", event, status.GetSummary(), status.GetBackupAlarm())
		}
		return nil
	})
	var missing []harness.Entry
	within(u.t, u.ctx, time.Minute, func() (err error) {
		missing, err = u.guest.Missing(u.ctx)
		return err
	})
	if len(missing) > 0 {
		u.t.Errorf("after %s, %d confirmed entries are missing", event, len(missing))
	}
	if got := u.inVolume("cat index.html"); got != file {
		u.t.Errorf("after %s, the volume has %q, want %q", event, got, file)
	}
	pause, failed, _ := u.guest.Result()
	u.t.Logf("%s: %d entries, %d failed requests, longest pause %.1f s", event, len(u.guest.Confirmed()), failed, pause.Seconds())
	u.guest.Mark()
}

// restoresDatabase restores the database as it was under the old release, as a copy with this name.
func (u *upgradedSite) restoresDatabase(name, at string) {
	u.t.Helper()
	u.sees("restore "+name, "restore", "-as="+name, "-at="+at, "db")
	if got := u.sql(name, "SELECT note FROM notes"); got != "precious" {
		u.t.Errorf("the restored database has %q", got)
	}
	u.sees("", "database", "destroy", name, "-confirm="+name)
}

// restoresVolume restores the backup of the volume that the old release has made.
func (u *upgradedSite) restoresVolume(at string) {
	u.t.Helper()
	u.sees("start files", "restore", "-auto-approve", "-at="+at, "uploads")
	within(u.t, u.ctx, 2*time.Minute, func() error {
		got, err := u.swarm.Cluster.Run(u.ctx, "exec", "-app=files", "--", "cat", "/data/index.html")
		if err == nil && got != "precious\n" {
			err = fmt.Errorf("the restored volume has %q", got)
		}
		return err
	})
}

// runScript runs a script in the project's directory, on the user's machine.
func (u *upgradedSite) runScript(path string) {
	u.t.Helper()
	user := u.swarm.Cluster.Command(u.ctx)
	cmd := exec.CommandContext(u.ctx, "bash", "-euxc", released.Script(u.t, path), path)
	cmd.Dir, cmd.Env = user.Dir, user.Env
	u.swarm.User.Enter(cmd)
	if out, err := cmd.CombinedOutput(); err != nil {
		u.t.Errorf("%s: %v after:\n%s", path, err, out[max(0, len(out)-3000):])
	}
}

// expectSupervisors waits until so many members of databases run the program waypoint-member.
func expectSupervisors(t *testing.T, ctx context.Context, s *machines.Swarm, want int) {
	t.Helper()
	within(t, ctx, time.Minute, func() error {
		got := 0
		for _, m := range s.Machines {
			members, err := m.Docker(ctx, "ps", "--quiet", "--filter=label=waypoint.database", "--filter=volume=/waypoint/data")
			if err != nil {
				return err
			}
			for id := range strings.FieldsSeq(members) {
				programs, err := m.Docker(ctx, "exec", id, "sh", "-c", "cat /proc/[0-9]*/comm 2>/dev/null; true")
				if err != nil {
					return err
				}
				got += strings.Count(programs, "waypoint-member")
			}
		}
		if got != want {
			return fmt.Errorf("%d members run the supervisor, want %d", got, want)
		}
		return nil
	})
}
