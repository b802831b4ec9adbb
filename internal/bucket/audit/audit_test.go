package audit

import (
	"bytes"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"pgregory.net/rapid"

	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/internal/backup"
	"waypoint/internal/bucket"
	"waypoint/internal/bucket/manifest"
	"waypoint/internal/bucket/recovery"
	"waypoint/test/must"
	"waypoint/test/s3"
)

// fixture has the bucket that release 0.4 has left, with what restic and pgBackRest have written for one site.
type fixture struct {
	*testing.T
	store    *s3.Store
	objects  map[string][]byte
	client   *bucket.Client
	settings *bucketpb.Settings
	saved    *checkpointpb.Checkpoint
	checker  Checker
}

func newFixture(t *testing.T) *fixture {
	t.Parallel()
	archives, err := filepath.Glob("../../../test/released/testdata/*/bucket.tar.gz")
	if len(archives) == 0 {
		t.Fatalf("no release has a bucket: %v", err)
	}
	dir := t.TempDir()
	must.NoError(t, exec.CommandContext(t.Context(), "tar", "-xzf", archives[0], "-C", dir).Run())
	f := &fixture{T: t, store: s3.StartInMemory(t, "127.0.0.1:0"), objects: map[string][]byte{}}
	files := os.DirFS(filepath.Join(dir, "objects"))
	must.NoError(t, fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			f.objects[name], err = fs.ReadFile(files, name)
			f.put(name, f.objects[name])
		}
		return err
	}))
	file, err := recovery.Read(filepath.Join(dir, recovery.DefaultName))
	must.NoError(t, err)
	file.Store.Endpoint, file.Store.Ca = f.store.Endpoint, f.store.CA
	f.settings = &bucketpb.Settings{Store: file.Store, Folder: file.Folder}
	f.client, err = file.Client()
	must.NoError(t, err)
	refs, err := manifest.ListFolder(t.Context(), f.client, file.Folder)
	must.NoError(t, err)
	m, err := manifest.Read(t.Context(), f.client, refs[0])
	must.NoError(t, err)
	f.saved = m.GetCheckpoints()[0]
	return f
}

func (f *fixture) put(name string, content []byte) {
	_, err := f.store.Backend.PutObject(s3.Bucket, name, map[string]string{}, bytes.NewReader(content), int64(len(content)), nil)
	must.NoError(f, err)
}

func (f *fixture) missing() string {
	found, err := f.checker.Check(f.Context(), f.client, f.settings, []*checkpointpb.Checkpoint{f.saved})
	must.NoError(f, err)
	return backup.DescribeMissing(found[f.saved.GetId()])
}

// without returns what is missing while the objects whose paths match a pattern are deleted.
func (f *fixture) without(pattern string) string {
	matches := func(name string) bool {
		parts := strings.Split(name, "/")
		matched, _ := path.Match(pattern, path.Join(parts[max(0, len(parts)-1-strings.Count(pattern, "/")):]...))
		return matched
	}
	if f.store.DeleteAll(f, matches) == 0 {
		f.Fatalf("%s matches none of %q", pattern, slices.Sorted(maps.Keys(f.objects)))
	}
	text := f.missing()
	for name, content := range f.objects {
		f.put(name, content)
	}
	return text
}

func TestWhatARestoreNeedsIsLookedFor(t *testing.T) {
	f := newFixture(t)
	for _, c := range []struct{ pattern, want string }{
		{"*", "all objects of database db, all objects of volume uploads, layers of image"},
		{"config", "the object config of volume uploads"},
		{"keys/*", "its object in the folder keys of volume uploads"},
		{"data/*/*", "data files of volume uploads"},
		{"index/*", "a part of the index of volume uploads"},
		{"snapshots/*", "its object in the folder snapshots of volume uploads"},
		{"archive.info*", "archive.info of database db"},
		{"backup.info*", "backup.info of database db"},
		{"backup.manifest*", "the base backup 20"},
		{"bundle/*", "files of the base backup 20"},
		{"0000000100000000/*", "the WAL segment 00000001"},
		{"sha256/*", "layers of image"},
		{"backup.info", ""},
		{"*.backup", ""},
	} {
		if got := f.without(c.pattern); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("without %s, it misses %q, want %q", c.pattern, got, c.want)
		}
	}
	if got := f.missing(); got != "" {
		t.Errorf("with all objects back, it misses %s", got)
	}
	for name, content := range f.objects {
		if strings.Contains(name, "/data/") {
			f.put(name, content[:len(content)/3])
		}
	}
	if got := f.missing(); !strings.Contains(got, "data file") {
		t.Errorf("with files that are cut short, it misses %q", got)
	}
}

func TestANewerFormatOfPgBackRestIsNotCalledDamaged(t *testing.T) {
	f := newFixture(t)
	for name, content := range f.objects {
		if strings.Contains(name, backupInfo) {
			f.put(name, append([]byte("PGBR006\x00"), content[len("Salted__"):]...))
		}
	}
	if got := f.missing(); got != "" {
		t.Errorf("it misses %q, want nothing", got)
	}
	if got := f.checker.Unchecked(f.settings, f.saved); len(got) != 1 {
		t.Errorf("the unchecked databases are %q, want the one of PostgreSQL", got)
	}
}

func TestAnIndexIsDownloadedOnceAndARefusalIsNoFinding(t *testing.T) {
	f := newFixture(t)
	f.missing()
	if requests := f.store.Measure("volumes", func() { f.missing() }).Requests; requests != 1 {
		t.Errorf("the second check of a repository of restic has taken %d requests, want one listing", requests)
	}
	f.store.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
		w.WriteHeader(http.StatusForbidden)
		return true
	})
	if found, err := f.checker.Check(t.Context(), f.client, f.settings, []*checkpointpb.Checkpoint{f.saved}); err == nil {
		t.Errorf("a store that refuses the key gives %v", found)
	}
}

// putSegment adds a segment of WAL to a repository.
func (f *fixture) putSegment(place bucketpb.Place, name string) {
	object := name + "-" + strings.Repeat("a", 40) + ".zst"
	f.put(path.Join(f.settings.GetStore().GetPath(), place.Path(), archiveDir, "15-1", name[:16], object), []byte("WAL"))
}

func (f *fixture) placeOfDatabase() bucketpb.Place {
	place, _ := f.settings.PlaceOf(f.saved.GetDatabases()[0].GetRepository().GetStore())
	return place
}

func TestEachSegmentUpToThePositionIsNeeded(t *testing.T) {
	f := newFixture(t)
	place := f.placeOfDatabase()
	var boundary lsn // The names carry over at each 4 GiB. Each run has folders of its own.
	rapid.Check(t, func(r *rapid.T) {
		boundary += 2 << 32
		size := rapid.SampledFrom([]lsn{1 << 20, 4 << 20, 16 << 20}).Draw(r, "size")
		first := boundary - lsn(rapid.IntRange(1, 6).Draw(r, "first"))*size
		needed := rapid.IntRange(1, 8).Draw(r, "needed")
		lost := rapid.IntRange(0, 9).Draw(r, "lost")
		base := baseBackup{FirstSegment: "00000002" + first.segment(size), Start: first + 40}
		for i := range 10 {
			timeline := map[bool]string{false: "00000002", true: "00000001"}[i == lost]
			f.putSegment(place, timeline+(first+lsn(i)*size).segment(size))
		}
		wal, err := openWAL(t.Context(), repository{f.client, place})
		if err == nil {
			err = wal.check(t.Context(), base, first+lsn(needed-1)*size+100, 2)
		}
		if isLack(err) != (lost < needed) || (err == nil) != (lost >= needed) {
			r.Fatalf("got %v", err)
		}
	})
}

func TestSegmentsThatABackupDoesNotNeedAreNotListed(t *testing.T) {
	f := newFixture(t)
	f.missing() // Only the first check downloads the index of restic.
	var requests atomic.Int32
	f.store.Intercept(func(http.ResponseWriter, *http.Request) bool {
		requests.Add(1)
		return false
	})
	f.missing()
	before := requests.Swap(0)
	for i := range lsn(3000) {
		f.putSegment(f.placeOfDatabase(), "00000001"+(1<<32+i<<22).segment(4<<20))
	}
	if got := f.missing(); got != "" || requests.Load() != before {
		t.Errorf("with more segments, the check misses %q, and makes %d requests instead of %d", got, requests.Load(), before)
	}
}

func TestMalformedObjectsAreRefusedQuickly(t *testing.T) {
	if key, err := openKeyFile([]byte(`{"N": 1073741824, "r": 8, "p": 1, "salt": "", "data": ""}`), "password"); key != nil || err == nil || isLack(err) {
		t.Error("a key file that asks for a terabyte of memory was opened")
	}
	rapid.Check(t, func(r *rapid.T) {
		noise := rapid.SliceOf(rapid.Byte()).Draw(r, "noise")
		if _, isSound := parseBackupInfo(decryptSalted(append([]byte("Salted__"), noise...), "password")); isSound {
			r.Fatal("noise is a list of backups")
		}
	})
}
