package dumps

import (
	"testing"

	"waypoint/database"
	"waypoint/test/dockerd"
)

func TestOnlyADatabaseWithoutCommitsIsUnchanged(t *testing.T) {
	m := startMember(t)
	dockerd.Docker(t, "exec", "--user=root", m.id, "sh", "-c", "mkdir /waypoint/data && ln -s /tmp/data /waypoint/data/postgres")
	run := func(sql string) string { return m.sql("postgres", "postgres", sql) }
	run(`ALTER SYSTEM SET autovacuum = off; SELECT pg_reload_conf();
		CREATE TABLE orders (id int); CREATE UNLOGGED TABLE carts (id int); CREATE SEQUENCE numbers`)
	for _, c := range []struct {
		sql, timeline string
		isUnchanged   bool
	}{
		{"SELECT * FROM orders; SELECT pg_switch_wal()", "1", true},
		{"BEGIN; INSERT INTO orders VALUES (1); DROP TABLE orders; ROLLBACK", "1", true},
		{"SELECT pg_logical_emit_message(true, 'waypoint', 'checkpoint')", "1", true},
		{"SELECT", "2", false},
		{"SET synchronous_commit = off; INSERT INTO orders VALUES (1)", "1", false},
		{"INSERT INTO carts VALUES (1)", "1", false},
		{"BEGIN; SELECT setval('numbers', 7); ROLLBACK", "1", false},
		{"DELETE FROM orders; SELECT pg_switch_wal(); CHECKPOINT", "1", false},
	} {
		lsn := run("SELECT pg_current_wal_insert_lsn()")
		run(c.sql)
		out, err := m.run("", database.Command(database.ActionUnchanged, lsn, c.timeline)...)
		if (err == nil) != c.isUnchanged {
			t.Errorf("after %q on timeline %s: %v\n%s", c.sql, c.timeline, err, out)
		}
	}
}
