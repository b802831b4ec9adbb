package e2e

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
)

const databaseFile = `
app "db" {
  build {
    use "docker-ref" {
      image = "127.0.0.1:0/postgres"
    }
  }
  deploy {
    use "docker" {
      service_port       = 5432
      volumes            = ["data:/var/lib/postgresql/data"]
      static_environment = { POSTGRES_HOST_AUTH_METHOD = "trust" }
    }
  }
}
`

// database is the PostgreSQL of a project.
type database struct {
	*testing.T
	cluster *harness.Cluster
	folder  string
}

func newDatabase(t *testing.T, c *harness.Cluster, project string) *database {
	t.Helper()
	d := &database{t, c, filepath.Join(c.Dir, project)}
	err := os.Mkdir(d.folder, 0o700)
	if err == nil {
		err = os.WriteFile(filepath.Join(d.folder, "waypoint.hcl"), []byte("project = \""+project+"\"\n"+databaseFile), 0o600)
	}
	must.NoError(t, err)
	t.Cleanup(func() {
		if _, err := d.run(context.Background(), "destroy", "-auto-approve"); err != nil {
			t.Error(err)
		}
	})
	return d
}

func (d *database) run(ctx context.Context, args ...string) (string, error) {
	d.cluster.WorkDir = d.folder
	return d.cluster.Run(ctx, args...)
}

func (d *database) must(args ...string) string {
	d.Helper()
	d.cluster.WorkDir = d.folder
	return mustRun(d.T, d.cluster, d.Context(), args...)
}

// query waits until the database answers, and returns what.
func (d *database) query(sql string) (answer string) {
	d.Helper()
	err := harness.Until(d.Context(), time.Minute, func() (err error) {
		answer, err = d.run(d.Context(), "exec", "-app=db", "--", "psql", "--username=postgres", "--tuples-only", "--no-align", "--command="+sql)
		return err
	})
	if err != nil {
		d.Fatalf("%s: %v", sql, err)
	}
	return strings.TrimSpace(answer)
}

// TestDatabases does what could destroy the data of databases, or hide it.
func TestDatabases(t *testing.T) {
	dockerd.NeedImage(t, dockerd.Patroni())
	dockerd.Docker(t, "tag", string(dockerd.Patroni()), "127.0.0.1:0/postgres") // No registry has that port.
	c := startForContainers(t)
	t.Cleanup(func() { dockerd.Docker(t, "volume", "rm", "data", "shop_data") }) // they outlive the deployments
	shop, blog := newDatabase(t, c, "shop"), newDatabase(t, c, "blog")

	shop.must("up")
	shop.query("CREATE TABLE t AS SELECT 'of the shop' AS name")
	shop.refuses("-auto-approve", "scale", "db=2")
	shop.restartsCleanly()

	// Release 0.1 has made the volume of the blog: with its name in the project file, and no record.
	id := dockerd.Docker(t, "run", "--detach", "--label=waypoint.project=blog", "--label=waypoint.workspace=default",
		"--volume=data:/var/lib/postgresql/data", "--env=POSTGRES_HOST_AUTH_METHOD=trust", string(dockerd.Patroni()))
	err := harness.Until(t.Context(), time.Minute, func() error {
		return exec.Command("docker", "exec", id, "psql", "--host=127.0.0.1", "--username=postgres", "--command=CREATE TABLE t AS SELECT 'of the blog' AS name").Run()
	})
	must.NoError(t, err)
	other := newDatabase(t, c, "other")
	other.refuses(`external_volumes = ["data:/var/lib/postgresql/data"]`, "up")
	dockerd.Docker(t, "stop", id)
	dockerd.Docker(t, "rm", id)
	blog.must("up")
	blog.must("destroy", "-auto-approve")
	other.refuses("data on "+dockerd.Docker(t, "info", "--format={{.Name}}")+" belongs to project blog", "up")
	blog.must("up")
	for _, d := range []*database{shop, blog} {
		if got := d.query("SELECT name FROM t"); got != "of the "+filepath.Base(d.folder) {
			t.Errorf("the table of %s has %q", d.folder, got)
		}
	}
	shop.refusesASecondServer()
	blog.refusesAnEmptyVolume("data")
}

// refusesASecondServer renames the app while it runs.
func (d *database) refusesASecondServer() {
	path := filepath.Join(d.folder, "waypoint.hcl")
	text, err := os.ReadFile(path)
	must.NoError(d, err)
	must.NoError(d, os.WriteFile(path, bytes.Replace(text, []byte(`app "db"`), []byte(`app "postgres"`), 1), 0o600))
	d.refuses("app db, which is no longer in the project file, is writing to volume shop_data", "up")
	must.NoError(d, os.WriteFile(path, text, 0o600))
}

// refusesAnEmptyVolume loses the volume, as when its machine is replaced by another one of the same name.
func (d *database) refusesAnEmptyVolume(volume string) {
	container := dockerd.Docker(d, "ps", "--quiet", "--filter=volume="+volume)
	dockerd.Docker(d, "rm", "--force", container)
	dockerd.Docker(d, "volume", "rm", volume)
	d.refuses("add -volumes-here", "up")
	if list := d.must("volume", "list"); !strings.Contains(list, "! blog/data: missing on") {
		d.Errorf("the volumes are\n%s", list)
	}
	dockerd.Docker(d, "volume", "create", volume)
	d.refuses("volume data is missing", "up")
}

// restartsCleanly changes the configuration while a client is connected. SIGTERM would have PostgreSQL wait for
// that client until it is killed.
func (d *database) restartsCleanly() {
	container := dockerd.Docker(d, "ps", "--quiet", "--filter=label=waypoint.app=db")
	dockerd.Docker(d, "exec", "--detach", container, "psql", "--username=postgres", "--command=SELECT pg_sleep(600)")
	await(d.T, d.Context(), "the client", func() bool {
		return d.query("SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%pg_sleep(600)' AND pid <> pg_backend_pid()") == "1"
	})
	const ready = "ready to accept connections"
	log := d.must("logs", "-app=db")
	before := strings.Count(log, ready)
	d.must("config", "set", "-app=db", "TZ=UTC")
	await(d.T, d.Context(), "the restart", func() bool {
		log = d.must("logs", "-app=db")
		return strings.Count(log, ready) > before
	})
	if !strings.Contains(log, "received fast shutdown request") || strings.Contains(log, "automatic recovery") {
		d.Errorf("it was not stopped cleanly:\n%s", log)
	}
}

// refuses calls a command that must fail, and say what to do.
func (d *database) refuses(remedy string, args ...string) {
	d.Helper()
	if out, err := d.run(d.Context(), args...); err == nil || !strings.Contains(out+err.Error(), remedy) {
		d.Errorf("waypoint %s: %v, without %q\n%s", strings.Join(args, " "), err, remedy, out)
	}
}
