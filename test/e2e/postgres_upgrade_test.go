//go:build current && faults

package e2e

import (
	"bufio"
	"strings"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// countingClient writes in one session for as long as that lasts, and notes each confirmed row.
const countingClient = `while true; do
	while echo 'INSERT INTO entries DEFAULT VALUES RETURNING token;'; do sleep 0.1; done | psql "$0" -XAtq >>/tmp/confirmed
	sleep 0.5
done`

// TestPostgresIsUpgraded goes from 17 to 18 while a superuser writes, through a failure and two lost runners.
func TestPostgresIsUpgraded(t *testing.T) {
	dockerd.NeedImage(t, "postgres:17")
	dockerd.NeedImage(t, "postgres:18")
	s := newPostgresShop(t, startForContainers(t))
	s.write("db", "superuser = true\nextensions = [\"pg_trgm\"]", "")
	s.prints(0, "", "up")
	s.answers(`CREATE TABLE entries (id serial PRIMARY KEY, token uuid DEFAULT gen_random_uuid());
		CREATE ROLE reader; GRANT SELECT ON entries TO reader; GRANT reader TO app; ALTER ROLE app SET work_mem = '7MB';
		CREATE TABLE few AS SELECT 1 AS id`, "")
	s.answers(`CREATE DATABASE "it's host=odd"`, "")
	keepsAll := s.startCounting()
	const major = "SELECT current_setting('server_version_num')::int / 10000"
	upgrade := []string{"database", "upgrade", "db", "-version=18", "-auto-approve"}

	s.refuses("pass -auto-approve", "database", "upgrade", "-version=18")
	s.prints(1, "name a newer major version", "database", "upgrade", "-version=17", "-auto-approve")
	s.answers("CREATE VIEW outdated AS SELECT wal_write FROM pg_stat_wal", "") // 18 lacks this column.
	s.prints(1, "wal_write", upgrade...)
	keepsAll()
	s.hasDatabases("db")
	s.answers("DROP VIEW outdated", "")

	s.killsAt("block the clients", upgrade...)
	s.awaitsNoRunningJob()
	keepsAll()
	s.answers(major, "17")

	s.killsAt("becomes db-old", upgrade...)
	s.awaitsNoRunningJob()
	s.prints(1, "in its block to that of postgres:18", "up") // Its runner first finishes the replacement.
	keepsAll()
	s.hasDatabases("db", "db-old")
	s.answers(major, "18")
	s.answers(`SELECT has_table_privilege('reader', 'entries', 'SELECT'), current_setting('work_mem'),
		(SELECT extowner::regrole FROM pg_extension WHERE extname = 'pg_trgm'),
		(SELECT count(*) FROM pg_stats WHERE tablename = 'few'),
		(SELECT datdba::regrole FROM pg_database WHERE datname LIKE '%odd')`, "t|7MB|app|1|app")
	s.prints(0, " 17\n", "database", "connect", "db-old", "--", "--command="+major)
	s.prints(0, `Set version = "18"`, "database", "upgrade", "db-old", "-version=18", "-auto-approve")
	s.edit(`version = "17"`, `version = "18"`)
	s.prints(0, "", "up")
	s.awaitBackups("db")
	s.destroy("db", "db-old", "db-old-old")
}

// startCounting starts countingClient. The function waits for further writes, and looks for all confirmed ones.
func (s *postgresShop) startCounting() func() {
	url := strings.TrimSpace(s.must("exec", "--", "printenv", "DATABASE_URL"))
	app := dockerd.Docker(s, "ps", "--quiet", "--filter=label=waypoint.app=web")
	dockerd.Docker(s, "exec", app, "touch", "/tmp/confirmed")
	dockerd.Docker(s, "exec", "--detach", app, "bash", "-c", countingClient, url)
	confirmed := func() []string { return strings.Fields(dockerd.Docker(s, "exec", app, "cat", "/tmp/confirmed")) }
	return func() {
		s.Helper()
		before := len(confirmed())
		wait.For(s.T, 2*time.Minute, "further writes", func() bool { return len(confirmed()) > before+10 })
		tokens := confirmed()
		stored := dockerd.Docker(s, "exec", app, "psql", url, "--command=SELECT token FROM entries")
		for _, token := range tokens {
			if !strings.Contains(stored, token) {
				s.Fatalf("the confirmed row %s is missing", token)
			}
		}
		s.Logf("all %d confirmed rows are there", len(tokens))
	}
}

// killsAt kills a command, and so its runner, when it has printed a text.
func (s *postgresShop) killsAt(text string, args ...string) {
	s.Helper()
	cmd := s.cluster.Command(s.Context(), args...)
	out, err := cmd.StdoutPipe()
	must.NoError(s, err)
	cmd.Stderr = cmd.Stdout
	must.NoError(s, cmd.Start())
	defer cmd.Wait()
	for lines := bufio.NewScanner(out); lines.Scan(); {
		s.Log(lines.Text())
		if strings.Contains(lines.Text(), text) {
			must.NoError(s, cmd.Process.Kill())
			return
		}
	}
	s.Fatalf("the command has not printed %q", text)
}

func (s *postgresShop) awaitsNoRunningJob() {
	s.Helper()
	wait.For(s.T, 2*time.Minute, "the end of the job", func() bool {
		return !strings.Contains(s.must("job", "list"), "running")
	})
}
