package filetree

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/must"
)

// putDatabase writes a page that looks like SQLite's first one, and some of its sidecars.
func putDatabase(t *testing.T, random *rand.Rand, name, state string) {
	page := sqliteHeader + state
	put(t, name, page+strings.Repeat(" ", 512-len(page)))
	for _, suffix := range SidecarSuffixes() {
		if random.IntN(2) == 0 {
			put(t, name+suffix, state+suffix)
		}
	}
}

func wantSameDatabase(t *testing.T, source, target string) {
	t.Helper()
	for _, suffix := range append(SidecarSuffixes(), "") {
		want, _ := os.ReadFile(source + suffix) // No file is empty, unless it is missing.
		got, _ := os.ReadFile(target + suffix)
		if !bytes.Equal(got, want) {
			t.Fatalf("%s has %.30q, want %.30q", filepath.Base(target)+suffix, got, want)
		}
	}
}

func TestASQLiteDatabaseArrivesWithExactlyItsSidecars(t *testing.T) {
	for seed := range uint64(16) {
		for _, c := range []struct{ source, target, database string }{
			{"dir/app.db", "dir/app.db", "dir/app.db"},
			{"dir/app.db", "dir/before.db", "dir/before.db"},
			{"dir", "dir", "dir/app.db"},
		} {
			random := rand.New(rand.NewPCG(seed, 0))
			from, to := t.TempDir(), t.TempDir()
			putDatabase(t, random, filepath.Join(from, "dir/app.db"), "earlier")
			putDatabase(t, random, filepath.Join(to, c.database), "now")
			_, err := Copy{
				From: served(t, Dir{Path: from, Within: c.source}), To: served(t, Dir{Path: to, Within: c.target, Shared: true}),
				Source: c.source, Target: c.target, Name: ".", ByContent: true,
			}.Run()
			must.NoError(t, err)
			wantSameDatabase(t, filepath.Join(from, "dir/app.db"), filepath.Join(to, c.database))
		}
	}
}

func TestATarStreamBringsASQLiteDatabaseWithExactlyItsSidecars(t *testing.T) {
	for seed := range uint64(8) {
		from, to := t.TempDir(), t.TempDir()
		putDatabase(t, rand.New(rand.NewPCG(seed, 0)), filepath.Join(from, "app.db"), "now")
		putDatabase(t, rand.New(rand.NewPCG(seed, 1)), filepath.Join(to, "app.db"), "replaced")
		var archive bytes.Buffer
		_, err := Pack(served(t, Dir{Path: from, Within: "app.db"}), "app.db", &archive)
		must.NoError(t, err)
		_, err = Unpack(Dir{Path: to}, ".", &archive)
		must.NoError(t, err)
		wantSameDatabase(t, filepath.Join(from, "app.db"), filepath.Join(to, "app.db"))
	}
}

func TestAFileThatIsOnlyNamedLikeASidecarStays(t *testing.T) {
	for _, name := range []string{"travel", "."} {
		from, to := t.TempDir(), t.TempDir()
		put(t, filepath.Join(from, "travel"), strings.Repeat("x", 512))
		put(t, filepath.Join(to, "travel-journal"), "day one")
		_, err := Copy{From: Dir{Path: from}, To: Dir{Path: to}, Source: name, Target: name, Name: "."}.Run()
		must.NoError(t, err)
		if _, err := os.Stat(filepath.Join(to, "travel-journal")); err != nil {
			t.Errorf("after the copy of %q: %v", name, err)
		}
	}
}

func TestAPartOfADataDirectoryGetsAWarning(t *testing.T) {
	from := t.TempDir()
	for _, name := range []string{"pg/global/pg_control", "pg/base/1", "my/ibdata1", "my/shop/t.ibd", "app.db", "app.db-wal"} {
		put(t, filepath.Join(from, name), "data")
	}
	for name, want := range map[string]string{"pg/base": "PostgreSQL", "my/shop/t.ibd": "MariaDB", "app.db-wal": "SQLite", "pg": ""} {
		stats, err := Copy{From: served(t, Dir{Path: from}), To: Dir{Path: t.TempDir()}, Source: name, Target: "copy"}.Run()
		must.NoError(t, err)
		if !strings.Contains(stats.Warning, want) || (want == "") != (stats.Warning == "") {
			t.Errorf("the copy of %s warns %q, want %q", name, stats.Warning, want)
		}
	}
}

func TestARestoreFindsDamageThatHasKeptSizeAndTime(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	put(t, filepath.Join(from, "damaged"), "healthy")
	put(t, filepath.Join(from, "sound"), "healthy")
	restore := Copy{From: served(t, Dir{Path: from}), To: served(t, Dir{Path: to}), Source: ".", Target: ".", ByContent: true}
	_, err := restore.Run()
	must.NoError(t, err)
	damaged := filepath.Join(to, "damaged")
	before, err := os.Stat(damaged)
	must.NoError(t, err)
	put(t, damaged, "defaced")
	must.NoError(t, os.Chtimes(damaged, before.ModTime(), before.ModTime()))

	stats, err := restore.Run()
	must.NoError(t, err)
	if got, _ := os.ReadFile(damaged); string(got) != "healthy" || stats.Files != 1 || stats.Unchanged != 1 {
		t.Errorf("the file has %q after %+v", got, stats)
	}
}
