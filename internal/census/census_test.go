package census

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"waypoint/internal/need"
	"waypoint/test/must"
)

func TestOnlyWritableVolumesAreCounted(t *testing.T) {
	const table = `1 0 0:1 / / rw,relatime - overlay overlay rw
2 1 0:2 / /proc rw - proc proc rw
3 1 8:0 /volumes/a /my\040data rw,noatime shared:1 - btrfs /dev/sda rw
4 1 8:1 /films /media ro - ext4 /dev/sdb rw
5 1 0:3 / /cache rw - tmpfs tmpfs rw
6 1 0:4 /volumes/b /runtime rw - tmpfs tmpfs rw
`
	if got := volumesIn(table); !slices.Equal(got, []Volume{{"/my data", "/volumes/a"}, {"/runtime", "/volumes/b"}}) {
		t.Errorf("got %q", got)
	}
}

// countOf counts a directory, and passes the items through their encoding.
func countOf(t *testing.T, dir string) *Census {
	var text strings.Builder
	Count(Volume{Path: dir, Root: "/volume"}, func(i Item) { must.NoError(t, i.Encode(&text)) })
	items, err := Decode(strings.ReplaceAll(text.String(), dir, "/data"))
	must.NoError(t, err)
	c := &Census{}
	c.Add(items...)
	return c
}

func shell(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `fill() { mkdir -p "$1"; for i in $(seq "$2"); do echo "$1" >"$1/$i.${3:-jpg}"; done; }
		`+script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// lossesBy returns the losses of a change to a directory.
func lossesBy(t *testing.T, setup, change string) string {
	losses, _ := resultsOf(t, setup, change)
	return strings.Join(losses, "; ")
}

func resultsOf(t *testing.T, setup, change string) (losses, ignored []string) {
	dir := t.TempDir()
	shell(t, dir, setup)
	before := countOf(t, dir)
	shell(t, dir, change)
	return Losses(before, countOf(t, dir))
}

func TestLargeLossesOfFilesAreNamed(t *testing.T) {
	const setup = `fill uploads/2026 40; fill uploads/2027 20; fill "my avatars" 100; fill page-cache 200; fill vendor 50 php
		mkdir films; truncate -s 9M films/one.mp4; truncate -s 900M films/cache.bin
		 fill pg/base 30; mkdir pg/global; touch pg/global/pg_control`
	for change, want := range map[string]string{
		"true": "",
		"rm -r page-cache vendor pg/base; rm uploads/2026/1?.jpg":            "",
		"mkdir a b; mv uploads/2026 a; mv uploads/2027/* b; echo 2 >VERSION": "",
		"rm films/cache.bin": "",
		"mv uploads media":   "",
		"mkdir -p storage/app/public; mv uploads storage/app/public":                       "",
		"mv uploads/2026/* films":                                                          "",
		"for i in $(seq 40); do mkdir uploads/$i; mv uploads/2026/$i.jpg uploads/$i; done": "",
		"rm -r uploads":                 "directory /data/uploads has 0 files instead of 60",
		"rm -r uploads/2026":            "directory /data/uploads/2026 has 0 files instead of 40",
		"rm -r uploads; fill icons 500": "directory /data/uploads has 0 files instead of 60",
		`rm "my avatars"/*`:             "directory /data/my avatars has 0 files instead of 100",
		": >films/one.mp4":              "directory /data/films has 0 B instead of 9 MiB",
		"rm -r ./*":                     "directory /data has 0 files instead of 161",
	} {
		if got := lossesBy(t, setup, change); got != want {
			t.Errorf("%s: got %q, want %q", change, got, want)
		}
	}
}

func TestLargeLossesOfRowsAreNamed(t *testing.T) {
	need.Programs(t, "sqlite3")
	const setup = `sqlite3 shop.db "CREATE TABLE orders AS SELECT value AS id FROM generate_series(1, 471);
		CREATE TABLE users AS SELECT value AS id FROM generate_series(1, 100); CREATE TABLE UserSessions AS SELECT * FROM orders"`
	const lostOrders = "table orders in /data/shop.db has 0 rows instead of 471"
	for change, want := range map[string]string{
		"DELETE FROM UserSessions; DELETE FROM orders WHERE id < 100; VACUUM":                                                              "",
		"ALTER TABLE orders RENAME TO order_log":                                                                                           "",
		"ALTER TABLE orders RENAME TO purchases":                                                                                           "",
		"INSERT INTO users SELECT * FROM orders; DROP TABLE orders":                                                                        "",
		"CREATE TABLE things AS SELECT * FROM users UNION ALL SELECT * FROM orders; DROP TABLE users; DROP TABLE orders":                   "",
		"CREATE TABLE a AS SELECT * FROM orders WHERE id < 200; CREATE TABLE b AS SELECT * FROM orders WHERE id >= 200; DROP TABLE orders": "",
		"DELETE FROM orders": lostOrders,
		"DROP TABLE orders; CREATE TABLE countries AS SELECT * FROM generate_series(1, 249)": lostOrders,
	} {
		if got := lossesBy(t, setup, `sqlite3 shop.db "`+change+`"`); got != want {
			t.Errorf("%s: got %q, want %q", change, got, want)
		}
	}
	if got := lossesBy(t, setup, "rm shop.db"); !strings.HasPrefix(got, lostOrders) {
		t.Errorf("without the file: got %q", got)
	}
}

func TestOnlyARelatedTableExcusesALoss(t *testing.T) {
	need.Programs(t, "sqlite3")
	const setup = `sqlite3 db "CREATE TABLE entries AS SELECT value AS id, 1 AS feed_id, 2 AS hash, 3 AS url, 4 AS author, 5 AS text
			FROM generate_series(1, 300);
		CREATE TABLE enclosures AS SELECT value AS id, value AS entry_id, 1 AS mime FROM generate_series(1, 240)"`
	const bury = `CREATE TABLE entry_tombstones AS SELECT feed_id, hash FROM entries WHERE id <= 200;
		DELETE FROM entries WHERE id <= 200; DELETE FROM enclosures WHERE entry_id <= 200`
	const emptied = "table enclosures in /data/db has 0 rows instead of 240"
	for change, want := range map[string][2]string{
		bury: {"", "table enclosures in /data/db has 40 rows instead of 240, but they seem to belong to the rows that have left " +
			"table entries in /data/db; table entries in /data/db has 100 rows instead of 300, but they seem to have moved to " +
			"table entry_tombstones in /data/db"},
		"DELETE FROM enclosures; CREATE TABLE countries AS SELECT value AS id, 1 AS code FROM generate_series(1, 240)": {emptied, ""},
		"ALTER TABLE entries RENAME TO items; DELETE FROM enclosures": {
			emptied, "table entries in /data/db has 0 rows instead of 300, but they seem to have moved to table items in /data/db",
		},
	} {
		losses, ignored := resultsOf(t, setup, `sqlite3 db "`+change+`"`)
		if got := [2]string{strings.Join(losses, "; "), strings.Join(ignored, "; ")}; got != want {
			t.Errorf("%s: got %q, want %q", change, got, want)
		}
	}
}

func TestColumnsAreReadFromTheStatement(t *testing.T) {
	const statement = `CREATE TABLE "a" ("Id" integer PRIMARY KEY, price decimal(9, 2) DEFAULT (1), note DEFAULT 'a, (b', [to],
		CONSTRAINT x UNIQUE (id, price), UNIQUE(note)) STRICT`
	if got := strings.Join(columnsOf(statement), " "); got != "id price note to" {
		t.Errorf("got %q", got)
	}
}

// TestRowsAreThoseThatSQLiteCounts copies the files while SQLite has them open, so that they have a log with an open transaction.
func TestRowsAreThoseThatSQLiteCounts(t *testing.T) {
	need.Programs(t, "sqlite3")
	random := rand.New(rand.NewPCG(5, 6))
	for range 12 {
		dir, rows, deleted := t.TempDir(), 1+random.IntN(5000), random.IntN(500)
		script := fmt.Sprintf(`PRAGMA page_size = %d; PRAGMA journal_mode = WAL; PRAGMA wal_autocheckpoint = %d; PRAGMA cache_size = 1;
			CREATE TABLE "a b" (id INTEGER PRIMARY KEY, text); CREATE TABLE pairs (id PRIMARY KEY, text) WITHOUT ROWID;
			CREATE INDEX by_text ON "a b" (text); CREATE VIEW both AS SELECT * FROM pairs;
			INSERT INTO "a b" SELECT value, randomblob(value %% %d) FROM generate_series(1, %d); INSERT INTO pairs SELECT * FROM "a b";
			DELETE FROM pairs WHERE id <= %d; BEGIN; DELETE FROM "a b" WHERE id %% 2;
.shell cp db copy; cp db-wal copy-wal
`, 512<<random.IntN(8), random.IntN(2)*50, 1+random.IntN(2000), rows, deleted)
		must.NoError(t, os.WriteFile(filepath.Join(dir, "script"), []byte(script), 0o600))
		shell(t, dir, "sqlite3 -bail db <script")
		got, err := countRows(filepath.Join(dir, "copy"))
		if err != nil || len(got) != 2 || got["a b"].rows != int64(rows) || got["pairs"].rows != int64(max(rows-deleted, 0)) {
			t.Fatalf("got %v, %v after\n%s", got, err, script)
		}
	}
}

func TestADamagedDatabaseIsNotCountedAndLosesNothing(t *testing.T) {
	need.Programs(t, "sqlite3")
	dir := t.TempDir()
	shell(t, dir, `sqlite3 db "PRAGMA page_size = 512; CREATE TABLE orders AS SELECT value FROM generate_series(1, 900)"`)
	before, path := countOf(t, dir), filepath.Join(dir, "db")
	sound, err := os.ReadFile(path)
	must.NoError(t, err)
	random := rand.New(rand.NewPCG(7, 8))
	for range 2000 { // No damage may cause a panic, or a walk without end.
		damaged := slices.Clone(sound)
		for range 1 + random.IntN(20) {
			damaged[random.IntN(1536)] = byte(random.IntN(256))
		}
		must.NoError(t, os.WriteFile(path, damaged, 0o600))
		_, _ = countRows(path)
	}
	must.NoError(t, os.WriteFile(path, sound[:1024], 0o600))
	after := countOf(t, dir)
	losses, _ := Losses(before, after)
	if gaps := Gaps(before, after); len(losses) > 0 || len(gaps) != 1 || !strings.Contains(gaps[0], "damaged") {
		t.Errorf("the losses are %q, and the gaps %q", losses, gaps)
	}
}
