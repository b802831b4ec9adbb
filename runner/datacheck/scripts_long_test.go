//go:build faults

package datacheck

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/database/inapp"
	"waypoint/internal/census"
	"waypoint/internal/need"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// server is a database server with its files and its socket in a directory. All its commands run as the user nobody.
type server struct {
	*testing.T
	dir string
	env []string
}

func newServer(t *testing.T, env ...string) server {
	need.Root(t)
	dir, err := os.MkdirTemp("", "datacheck-") // The user nobody could not reach t.TempDir.
	must.NoError(t, err)
	t.Cleanup(func() { must.NoError(t, os.RemoveAll(dir)) })
	must.NoError(t, os.Chmod(dir, 0o777))
	postgres, err := filepath.Glob("/usr/lib/postgresql/*/bin")
	must.NoError(t, err)
	path := "PATH=" + strings.Join(append(postgres, "/usr/sbin", "/usr/bin"), ":")
	return server{t, dir, append(env, path, "PGHOST="+dir, "MYSQL_UNIX_PORT="+dir+"/socket")}
}

func (s server) command(script string) *exec.Cmd {
	const nobody = 65534
	cmd := exec.CommandContext(s.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = s.dir, s.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) }
	return cmd
}

func (s server) run(script, input string) string {
	s.Helper()
	cmd := s.command(script)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), s.Output()
	out, err := cmd.Output()
	must.NoError(s, err)
	return string(out)
}

func (s server) start(script, check string) {
	cmd := s.command(script)
	must.NoError(s, cmd.Start())
	s.Cleanup(func() { _ = cmd.Wait() }) // The end of the test's context has stopped it.
	must.NoError(s, harness.Until(s.Context(), time.Minute, func() error { return s.command(check).Run() }))
}

func (s server) wantTables(script string, want map[string]int64) {
	s.Helper()
	tables, err := parseTables(s.run(script, ""), "", "db")
	must.NoError(s, err)
	got := map[string]int64{}
	for _, table := range tables {
		if table.Kind == census.Table {
			got[table.Key] = table.Count
		}
		if table.Kind == census.Columns && table.Title == "" {
			s.Errorf("table %s has no columns", table.Key)
		}
	}
	if !maps.Equal(got, want) {
		s.Errorf("got %v, want %v", got, want)
	}
}

// shellLine quotes a command for the shell.
func shellLine(argv []string) (line string) {
	for _, word := range argv {
		line += "'" + strings.ReplaceAll(word, "'", `'\''`) + "' "
	}
	return line
}

func TestTheRowsOfPostgresAreCounted(t *testing.T) {
	need.Programs(t, "psql")
	const oddName = `it's \ odd`
	s := newServer(t, "POSTGRES_USER=shop", "ODD="+oddName)
	s.run("initdb --username=shop --encoding=UTF8 --no-sync data", "")
	s.start(`exec postgres -D data -k "$PGHOST" -h ''`, "pg_isready")
	const client = "psql --username=shop --set=ON_ERROR_STOP=1 "
	s.run(client+"postgres", `CREATE TABLE orders AS SELECT generate_series(1, 471); CREATE TABLE page_cache AS SELECT 1;
		CREATE VIEW recent AS SELECT * FROM orders; CREATE DATABASE "`+oddName+`";`)
	s.run(client+`"$ODD"`, `CREATE SCHEMA s; CREATE TABLE s."a""; DROP %" AS SELECT generate_series(1, 3);`)
	s.wantTables(shellLine(countPostgres()), map[string]int64{"postgres.orders": 471, oddName + `.s.a"; DROP %`: 3})
}

func TestTheRowsOfMariaDBAreCounted(t *testing.T) {
	need.Programs(t, "mariadbd")
	s := newServer(t)
	s.run(`mariadb-install-db --no-defaults --datadir="$PWD/data" --skip-test-db --auth-root-authentication-method=normal`, "")
	const client = `mariadb --no-defaults --user=root`
	s.start(`exec mariadbd --no-defaults --datadir="$PWD/data" --skip-networking`, client+" --execute='DO 1'")
	s.run(client, "CREATE DATABASE shop; USE shop; CREATE TABLE orders AS SELECT * FROM seq_1_to_471;"+
		"CREATE TABLE `it's ``odd``;` AS SELECT 1; CREATE VIEW recent AS SELECT * FROM orders;"+
		"CREATE DATABASE other; CREATE TABLE other.users AS SELECT 1; GRANT ALL ON shop.* TO app@localhost IDENTIFIED BY 'a b';"+
		"ALTER USER root@localhost IDENTIFIED BY 'secret';")
	// Debian's own settings name another socket.
	s.run("mkdir bin; cat >bin/mariadb; chmod +x bin/mariadb; echo secret >password", "#!/bin/sh\nexec /usr/bin/mariadb --no-defaults \"$@\"")
	const withOwnClient = `PATH=$PWD/bin:$PATH; export `
	want := map[string]int64{"shop.orders": 471, "shop.it's `odd`;": 1}
	s.wantTables(withOwnClient+"MYSQL_USER=app MYSQL_PASSWORD='a b'\n"+shellLine(countMySQL()), want)
	want["other.users"] = 1
	s.wantTables(withOwnClient+"MARIADB_ROOT_PASSWORD_FILE=password\n"+shellLine(countMySQL()), want)

	const settings = "MYSQL_ROOT_PASSWORD=secret MYSQL_USER=app MARIADB_PASSWORD='a b' MYSQL_DATABASE=shop\n"
	for user, want := range map[string]string{"app": "app@localhost\tshop\n", "admin": "root@localhost\tNULL\n"} {
		client := shellLine(inapp.Client(inapp.MySQL, user, "--skip-column-names"))
		if got := s.run(withOwnClient+settings+client, "SELECT CURRENT_USER(), DATABASE()"); got != want {
			t.Errorf("the console of %s has %q, want %q", user, got, want)
		}
	}
}
