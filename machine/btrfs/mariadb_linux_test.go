//go:build faults

package btrfs_test

import (
	"bufio"
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/machine/btrfs"
	"waypoint/test/must"
)

var writing = flag.Duration("writing", 2*time.Minute, "how long MariaDB writes")

// rowsInRound is about what 32 writers insert between two of ten rounds a second.
const rowsInRound = 25

// mariaDB is a server with its defaults, and a client.
type mariaDB struct {
	// query runs statements, and returns a line of output.
	query func(statements string) string
	stop  func()
}

func startMariaDB(t *testing.T, dir string) mariaDB {
	socket := t.TempDir() + "/socket"
	start := func(program *exec.Cmd) {
		must.NoError(t, program.Start())
		t.Cleanup(func() { _ = program.Wait() })
	}
	server := exec.CommandContext(t.Context(), "/usr/sbin/mariadbd", "--no-defaults", "--user=root",
		"--skip-networking", "--datadir="+dir, "--socket="+socket)
	start(server)
	options := []string{"--no-defaults", "--socket=" + socket, "--batch", "--unbuffered", "--skip-column-names"}
	answers := func() bool { return exec.Command("mariadb", options...).Run() == nil }
	wait.For(t, 2*time.Minute, "MariaDB to start", answers)
	client := exec.CommandContext(t.Context(), "mariadb", options...)
	input, err := client.StdinPipe()
	must.NoError(t, err)
	output, err := client.StdoutPipe()
	must.NoError(t, err)
	start(client)
	lines := bufio.NewReader(output)
	query := func(statements string) string {
		t.Helper()
		fmt.Fprintln(input, statements)
		line, err := lines.ReadString('\n')
		must.NoError(t, err)
		return strings.TrimSpace(line)
	}
	stop := func() {
		must.NoError(t, server.Process.Signal(syscall.SIGTERM))
		must.NoError(t, server.Wait())
	}
	return mariaDB{query, stop}
}

// database is a volume in two stores of its own, with a MariaDB that writes to it.
type database struct {
	*pair
	mariaDB
	writerCfg, copyCfg btrfs.Config
	rows               int
}

// newDatabase returns a database whose files a shell script has made in the directory db.
func newDatabase(t *testing.T, script string) *database {
	writer, writerCfg := growing(t)
	copy, copyCfg := growing(t)
	d := &database{pair: pairOf(t, writer, copy, "v"), writerCfg: writerCfg, copyCfg: copyCfg}
	d.shell(script)
	d.mariaDB = startMariaDB(t, d.path("db"))
	d.query(`create database if not exists w;
		create table if not exists w.t(i int auto_increment primary key, b blob, k int, key(k)); select 1;`)
	d.timedRound()
	return d
}

func emptyDatabase(t *testing.T) *database {
	return newDatabase(t, `mariadb-install-db --no-defaults --user=root --datadir="$PWD/db" --skip-test-db`)
}

// rounds has the times and the sizes of rounds.
type rounds struct {
	times []time.Duration
	bytes []int
}

func (r rounds) String() string {
	return fmt.Sprintf("%v for %d KiB", median(r.times), slices.Sorted(slices.Values(r.bytes))[len(r.bytes)/2]/kib)
}

// change inserts some rows and changes one, and records the round that copies them.
func (d *database) change(r *rounds) {
	d.query(strings.Repeat("insert into w.t(b, k) values (random_bytes(500), rand()*1e9);", rowsInRound) +
		"set @i = floor(rand()*last_insert_id()); update w.t set b = random_bytes(500) where i = @i; select 1;")
	d.rows += rowsInRound
	r.times = append(r.times, d.timedRound())
	r.bytes = append(r.bytes, d.sent)
}

// inTurns returns the rounds of two databases. They take turns, because the speed of a shared machine changes.
func inTurns(a, b *database) (ofA, ofB rounds) {
	for range 300 {
		a.change(&ofA)
		b.change(&ofB)
	}
	return ofA, ofB
}

// age writes for as long as the flag says, and checks the space that the copy needs.
func (d *database) age(t *testing.T) {
	var all rounds
	var largest int64
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for start := time.Now(); time.Since(start) < *writing; <-ticker.C {
		d.change(&all)
		largest = max(largest, used(t, d.copyCfg))
	}
	var tenths []rounds
	for i := range 10 {
		from, to := i*len(all.times)/10, (i+1)*len(all.times)/10
		tenths = append(tenths, rounds{all.times[from:to], all.bytes[from:to]})
	}
	size, err := btrfs.Size(t.Context(), d.writer.SnapshotPath(d.last))
	must.NoError(t, err)
	t.Logf("%d rounds in %v; the median of each tenth: %v; the worst: %v",
		len(all.times), *writing, tenths, slices.Max(all.times).Round(time.Millisecond))
	t.Logf("the volume has %d MiB; the writer's store uses %d MiB, and the copy's %d MiB (%d MiB at most)",
		size/mib, used(t, d.writerCfg)/mib, used(t, d.copyCfg)/mib, largest/mib)
	if uint64(largest) > 2*size {
		t.Error("the copy has needed more than twice the volume's space")
	}
}

func TestRoundsStayQuickAndSmallWhileMariaDBWrites(t *testing.T) {
	aged := emptyDatabase(t)
	aged.age(t)

	// A MariaDB with more data writes more pages for the same statements, so these rounds differ in size.
	empty := emptyDatabase(t)
	ofAged, ofEmpty := inTurns(aged, empty)
	t.Logf("a round takes %v, and with an empty database %v", ofAged, ofEmpty)
	empty.stop()

	// These two differ only in the age of their stores.
	aged.stop()
	twin := newDatabase(t, fmt.Sprintf("cp --archive --reflink=never %q db", aged.path("db")))
	aged.mariaDB = startMariaDB(t, aged.path("db"))
	ofAged, ofTwin := inTurns(aged, twin)
	t.Logf("after a restart it takes %v, and with the same files in new stores %v", ofAged, ofTwin)
	if median(ofAged.times) > median(ofTwin.times)*3/2 {
		t.Error("rounds have become slower")
	}

	aged.wantWholeCopy(t)
}

// MariaDB writes its pages with O_DIRECT. Here it does so all the time, and not only at its checkpoints.
func TestMariaDBStartsFromACopy(t *testing.T) {
	d := emptyDatabase(t)
	method := d.query(`set global innodb_max_dirty_pages_pct = 0; select @@innodb_flush_method;`)
	if method != "O_DIRECT" {
		t.Fatalf("MariaDB writes with %s", method)
	}
	for range 20 {
		d.change(&rounds{})
	}
	wantDamage(t, d.writer, d.path(""))
	wantSame(t, d.writer.SnapshotPath(d.last), d.copy.SnapshotPath(d.last))
	d.wantWholeCopy(t)
}

// wantWholeCopy starts another MariaDB with the copy's last round, as after a takeover.
func (d *database) wantWholeCopy(t *testing.T) {
	must.NoError(t, d.copy.MakeLive(2, d.last))
	query := startMariaDB(t, d.copy.LivePath(2)+"/db").query
	rows, check := query("select count(*) from w.t;"), query("check table w.t extended;")
	if rows != fmt.Sprint(d.rows) || !strings.HasSuffix(check, "OK") {
		t.Errorf("the copy has %s rows of %d, and its check says %q", rows, d.rows, check)
	}
}
