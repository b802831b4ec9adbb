package history

import (
	"crypto/rand"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/loghistorypb"
	"waypoint/api/logspb"
	"waypoint/errs"
	"waypoint/internal/diskspace"
	"waypoint/internal/logs/block"
	"waypoint/test/must"
)

// fixture is a store with a clock and a disk that the test sets.
type fixture struct {
	*Store
	t    *testing.T
	now  time.Time
	room int64 // bytes beyond the floor on the empty disk
}

func newFixture(t *testing.T, size int64) *fixture {
	f := &fixture{t: t, now: time.Unix(1_800_000_000, 0), room: 1 << 30}
	f.open(Config{
		Dir: t.TempDir(), Age: 24 * time.Hour, Size: size, Codec: block.NewCodec(),
		Now: func() time.Time { return f.now }, Disk: f.disk,
	})
	return f
}

// disk measures a disk of 15 GiB, which has less than keepFree left.
func (f *fixture) disk() (diskspace.Usage, error) {
	disk := diskspace.Usage{Size: 15 << 30}
	disk.Free = uint64(int64(disk.Floor()) + f.room - f.used())
	return disk, nil
}

func (f *fixture) open(cfg Config) {
	var err error
	f.Store, err = Open(cfg)
	must.NoError(f.t, err)
}

func (f *fixture) files() []string {
	list, _ := filepath.Glob(filepath.Join(f.cfg.Dir, "*/*/*"))
	return list
}

func (f *fixture) used() (bytes int64) {
	for _, path := range f.files() {
		info, err := os.Stat(path)
		must.NoError(f.t, err)
		bytes += (info.Size() + diskBlock - 1) / diskBlock * diskBlock
	}
	return bytes
}

func sequence(project string) *loghistorypb.Sequence {
	return &loghistorypb.Sequence{Id: "i", App: &apppb.Ref{Project: project, App: "../web", Workspace: "a@b"}, ProjectCreated: 1}
}

// add appends lines from a seq on. One that ends with "…" is partial.
func (f *fixture) add(project string, first uint64, texts ...string) (uint64, error) {
	packer := block.Packer{Codec: f.cfg.Codec, Sequence: sequence(project)}
	for i, text := range texts {
		text, partial := strings.CutSuffix(text, "…")
		packer.AddLine(&logspb.Line{Seq: first + uint64(i), Time: f.now.UnixNano(), Data: []byte(text), Partial: partial})
	}
	return f.Append(f.t.Context(), packer.Take())
}

func (f *fixture) write(project string, first uint64, texts ...string) {
	f.t.Helper()
	_, err := f.add(project, first, texts...)
	must.NoError(f.t, err)
}

// has checks the ranges of lines since a time, like "1-3 5-5".
func (f *fixture) has(project string, since int64, want string) {
	f.t.Helper()
	list, err := f.List(f.t.Context(), &loghistorypb.ListRequest{App: &apppb.Ref{Project: project}, ProjectCreated: 1, Since: since})
	must.NoError(f.t, err)
	var got []string
	for _, e := range list.GetExtents() {
		for _, r := range e.GetRanges() {
			got = append(got, fmt.Sprintf("%d-%d", r.GetFirst(), r.GetLast()))
		}
	}
	if strings.Join(got, " ") != want {
		f.t.Errorf("%s has the lines %q, want %q", project, got, want)
	}
}

// reads checks the lines of "shop" up to a seq, which it reads one at a time. "?3" says that those up to 3 are missing.
func (f *fixture) reads(req *loghistorypb.ReadRequest, want string) {
	f.t.Helper()
	var got []string
	for req.Sequence = sequence("shop"); req.GetAfter() < req.GetLast(); {
		response, err := f.Read(f.t.Context(), req)
		must.NoError(f.t, err)
		if response.GetMissing() {
			got = append(got, fmt.Sprint("?", response.GetThrough()))
		}
		if len(response.GetLines()) > 1 {
			f.t.Errorf("%d lines in an answer without room", len(response.GetLines()))
		}
		for _, l := range response.GetLines() {
			got = append(got, string(l.GetData()))
		}
		req.After, req.Unfinished = response.GetThrough(), response.GetUnfinished()
	}
	if strings.Join(got, " ") != want {
		f.t.Errorf("read %q, want %q", got, want)
	}
}

func (f *fixture) pass(d time.Duration, destroyed ...Project) {
	f.now = f.now.Add(d)
	must.NoError(f.t, f.Maintain(f.t.Context(), destroyed))
}

func TestLinesAreReadOnceAndInOrderBeforeAndAfterSealing(t *testing.T) {
	f := newFixture(t, 1<<30)
	f.write("shop", 2, "b", "c", "an Err…")
	f.write("shop", 1, "a", "b")
	f.now = f.now.Add(time.Minute)
	f.write("shop", 5, "or")
	f.write("shop", 8, "Error", "z")
	for range 3 {
		f.has("shop", 0, "1-5 8-9")
		f.has("shop", f.now.Add(time.Second).UnixNano(), "")
		f.reads(&loghistorypb.ReadRequest{Last: 10}, "a b c an Err or ?7 Error z ?10")
		f.reads(&loghistorypb.ReadRequest{Last: 5, Since: 1_800_000_001e9}, "or")
		f.reads(&loghistorypb.ReadRequest{Last: 9, Text: []byte("error")}, "an Err or ?7")
		f.reads(&loghistorypb.ReadRequest{Last: 9, Text: []byte("eRROR"), IgnoreCase: true}, "an Err or ?7 Error")
		f.pass(time.Hour)
		f.open(f.cfg)
	}
}

func TestSearchFindsTextAcrossColors(t *testing.T) {
	f := newFixture(t, 1<<30)
	const colored = "\x1b[33mWARN\x1b(B\x1b[m disk"
	f.write("shop", 1, "a title that never ends: \x1b]0;", colored, "WARN no disk\a")
	f.reads(&loghistorypb.ReadRequest{Last: 3, Text: []byte("WARN disk")}, colored)
	f.reads(&loghistorypb.ReadRequest{Last: 3, Text: []byte("warn DISK"), IgnoreCase: true}, colored)
}

func TestSingleLinesAreCompressedLater(t *testing.T) {
	f := newFixture(t, 1<<30)
	f.cfg.Disk = func() (diskspace.Usage, error) { return diskspace.Usage{Free: 1 << 40}, nil }
	for i := range uint64(1000) {
		f.write("shop", i+1, fmt.Sprintf("level=info msg=\"order is paid\" order=%d", i))
	}
	f.pass(time.Hour)
	if f.has("shop", 0, "1-1000"); f.used() > diskBlock {
		t.Errorf("40 kB of text take %d bytes", f.used())
	}
}

func TestOldLinesAndThoseOfDestroyedProjectsAreRemoved(t *testing.T) {
	f := newFixture(t, 1<<30)
	f.write("shop", 1, "a")
	f.write("gone", 1, "a")
	f.pass(12*time.Hour, Project{"gone", 1}, Project{"shop", 2})
	f.write("shop", 2, "b")
	f.has("gone", 0, "")
	f.pass(12 * time.Hour)
	f.has("shop", 0, "1-2")
	f.pass(2 * time.Hour)
	f.has("shop", 0, "2-2")
	f.pass(12 * time.Hour)
	if left, _ := os.ReadDir(f.cfg.Dir); len(left) > 0 || f.Status().GetBytes() > 0 {
		t.Errorf("%v is left, with %d bytes", left, f.Status().GetBytes())
	}
}

func noise() string {
	data := make([]byte, 20_000)
	_, _ = rand.Read(data)
	return string(data)
}

func TestTheLargestProjectGivesUpItsOldestLines(t *testing.T) {
	f := newFixture(t, 256<<10)
	f.write("quiet", 1, "a")
	for i := range uint64(30) {
		if f.write("shop", i+1, noise()); f.used() > f.cfg.Size {
			t.Fatalf("the files have %d bytes", f.used())
		}
	}
	f.has("quiet", 0, "1-1")
	f.has("shop", 0, "19-30")
}

func TestTheHistoryLeavesTheDiskToOthers(t *testing.T) {
	f := newFixture(t, 1<<30)
	for i := range uint64(5) {
		f.write("shop", i+1, noise())
		f.pass(time.Hour)
	}
	f.room = 50_000
	f.pass(0)
	f.has("shop", 0, "4-5")
	if at := f.Status().GetShortenedAt(); !at.AsTime().Equal(f.now) {
		t.Errorf("the status says that lines were deleted at %v", at)
	}
	f.room = -1
	if lost, err := f.add("shop", 6, "a", "b"); lost != 2 || !errs.Is(err, errs.Exhausted) || f.used() > 0 {
		t.Errorf("on a full disk: %d lost, %d bytes used, %v", lost, f.used(), err)
	}
	f.room = 50_000
	f.write("shop", 8, "c")
	f.has("shop", 0, "8-8")
}

func TestAVolumeThatFillsTheDiskCostsNoLines(t *testing.T) {
	for _, gibibytes := range []uint64{8, 15, 20, 40, 500} {
		f := newFixture(t, 1<<30)
		f.write("shop", 1, "before")
		// A store leaves the reserve. Its rescue, and apps with plain volumes, can take half of that.
		disk := diskspace.Usage{Size: gibibytes << 30}
		disk.Free = disk.Reserve() / 2
		f.cfg.Disk = func() (diskspace.Usage, error) { return disk, nil }
		f.pass(time.Hour)
		f.write("shop", 2, "after")
		f.has("shop", 0, "1-2")
		if at := f.Status().GetShortenedAt(); at != nil {
			t.Errorf("with %d GiB, the status says that lines were deleted", gibibytes)
		}
	}
}

func TestTheHistoryStopsGrowingOnADiskThatIsShort(t *testing.T) {
	f := newFixture(t, 1<<30)
	f.ampleSize = 50_000 - shortGrowth // It has nearly used up its growth.
	for i := range uint64(5) {
		f.write("shop", i+1, noise())
		f.pass(time.Hour)
	}
	if used := f.used(); used == 0 || used > 50_000 || f.Status().GetShortenedAt() == nil {
		t.Errorf("the history has %d bytes, and the status %v", used, f.Status())
	}
}

func TestAPowerCutLosesOnlyWhatItHasTorn(t *testing.T) {
	for name, tt := range map[string]struct {
		tear func(data []byte) []byte
		want string
	}{
		"the end is missing": {func(data []byte) []byte { return data[:len(data)-2] }, "first second ?3 fourth"},
		"zeros follow":       {func(data []byte) []byte { return append(data, make([]byte, 4096)...) }, "first second third fourth"},
		"all is zeros":       {func(data []byte) []byte { return make([]byte, len(data)) }, "?3 fourth"},
		"a bit has flipped":  {func(data []byte) []byte { data[strings.Index(string(data), "second")] ^= 1; return data }, "first ?2 third fourth"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, 1<<30)
			for i, text := range []string{"first", "second", "third"} {
				f.write("shop", uint64(i+1), text)
			}
			path := f.files()[0]
			data, err := os.ReadFile(path)
			must.NoError(t, err)
			must.NoError(t, os.WriteFile(path, tt.tear(data), 0o600))
			must.NoError(t, os.WriteFile(filepath.Join(filepath.Dir(path), ".1.log.2.tmp"), data, 0o600))
			f.open(f.cfg)
			f.write("shop", 4, "fourth")
			f.reads(&loghistorypb.ReadRequest{Last: 4}, tt.want)
			f.pass(2 * time.Hour)
			f.reads(&loghistorypb.ReadRequest{Last: 4}, tt.want)
			if left := strings.Join(f.files(), " "); strings.Contains(left, ".tmp") || strings.Contains(left, ".open") {
				t.Errorf("the files are %s", left)
			}
		})
	}
}

func TestLimitsAreRememberedUntilTheyAreOff(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "history")
	for _, tt := range []struct{ given, want Limits }{
		{Limits{}, Limits{Off, DefaultSize}}, {Limits{Age: "7d"}, Limits{"7d", DefaultSize}}, {Limits{Size: 100}, Limits{"7d", 100}},
		{Limits{}, Limits{"7d", 100}}, {Limits{Age: Off}, Limits{Age: Off}}, {Limits{}, Limits{Off, DefaultSize}},
	} {
		got, err := tt.given.Remember(dir)
		must.NoError(t, err)
		if _, err := fs.Stat(os.DirFS(dir), "."); got != tt.want || (err != nil) != (got.Age == Off) {
			t.Errorf("%v: got %v, want %v; the folder: %v", tt.given, got, tt.want, err)
		}
	}
}
