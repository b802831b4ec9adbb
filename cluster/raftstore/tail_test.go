package raftstore

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/fs"

	"waypoint/test/must"
)

// copied returns a copy of a directory with open stores, as if the process were
// killed now.
func copied(t *testing.T, dir string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "copy")
	must.NoError(t, os.CopyFS(to, os.DirFS(dir)))
	return to
}

// stopped makes a log of three batches, of entries 1 to 10, 11 to 20 and 21 to 30, and
// returns its directory as after a kill. The list of segments records that it had
// reached 10.
func stopped(t *testing.T) (dir, file string) {
	t.Helper()
	running := t.TempDir()
	s := created(t, running, WAL)
	for _, from := range []uint64{1, 11, 21} {
		addBatch(t, s, from, from+9)
	}
	dir = copied(t, running)
	closed(t, s)
	return dir, newest(t, dir, WAL)
}

// find returns where in a segment the frame of an entry begins.
func find(t *testing.T, data []byte, index uint64) int {
	t.Helper()
	at := strings.Index(string(data), string(entry(index).Data))
	for ; at > 0; at-- {
		if at%8 == 0 && data[at] == 1 && binary.LittleEndian.Uint32(data[at:]) == 1 && uint64(data[at+8]) == index {
			return at
		}
	}
	t.Fatalf("entry %d is not in the segment", index)
	return 0
}

func edit(t *testing.T, file string, change func(data []byte)) {
	t.Helper()
	data, err := os.ReadFile(file)
	must.NoError(t, err)
	change(data)
	must.NoError(t, os.WriteFile(file, data, 0o600))
}

func TestUnfinishedBatchIsRemoved(t *testing.T) {
	for name, tear := range map[string]func(t *testing.T, data []byte){
		"end missing":         func(t *testing.T, d []byte) { clear(d[find(t, d, 25):]) },
		"all missing":         func(t *testing.T, d []byte) { clear(d[find(t, d, 21):]) },
		"beginning missing":   func(t *testing.T, d []byte) { at := find(t, d, 21); clear(d[at : at+64]) },
		"middle missing":      func(t *testing.T, d []byte) { clear(d[find(t, d, 24):find(t, d, 26)]) },
		"byte in the middle":  func(t *testing.T, d []byte) { d[find(t, d, 25)+20] ^= 1 },
		"only the end is bad": func(t *testing.T, d []byte) { at := find(t, d, 30); clear(d[at+150 : at+400]) },
	} {
		t.Run(name, func(t *testing.T) {
			dir, file := stopped(t)
			edit(t, file, func(d []byte) { tear(t, d) })
			s := opened(t, dir)
			checkLog(t, s, 1, 20)
			// The removed entries must not reappear with the next write.
			addBatch(t, s, 21, 22)
			closed(t, s)
			checkReopened(t, dir, 1, 22)
		})
	}
}

func TestDamageBeforeLaterEntriesIsRefused(t *testing.T) {
	for name, damage := range map[string]func(t *testing.T, data []byte){
		"byte of an entry":      func(t *testing.T, d []byte) { d[find(t, d, 15)+20] ^= 1 },
		"length of an entry":    func(t *testing.T, d []byte) { d[find(t, d, 15)+5] ^= 1 },
		"type of a frame":       func(t *testing.T, d []byte) { d[find(t, d, 11)] = 9 },
		"batch zeroed":          func(t *testing.T, d []byte) { clear(d[find(t, d, 11):find(t, d, 21)]) },
		"one entry is left":     func(t *testing.T, d []byte) { clear(d[find(t, d, 11):find(t, d, 30)]) },
		"everything since 15":   func(t *testing.T, d []byte) { clear(d[find(t, d, 15):find(t, d, 27)]) },
		"below the known index": func(t *testing.T, d []byte) { clear(d[find(t, d, 5):]) },
		"first batch":           func(t *testing.T, d []byte) { d[find(t, d, 3)+20] ^= 1 },
		"header of the segment": func(_ *testing.T, d []byte) { d[9] ^= 1 },
	} {
		t.Run(name, func(t *testing.T) {
			dir, file := stopped(t)
			edit(t, file, func(d []byte) { damage(t, d) })
			before, _ := os.ReadFile(file)
			wantRefused(t, dir, file)
			if after, _ := os.ReadFile(file); string(after) != string(before) {
				t.Error("the damaged file was changed")
			}
		})
	}
}

func TestLostEndOfAClosedLogIsRefused(t *testing.T) {
	dir := written(t, WAL)
	edit(t, newest(t, dir, WAL), func(d []byte) { clear(d[find(t, d, 50):]) })
	wantRefused(t, dir, "had reached 50")
}

func TestKnownIndexFollowsALongLog(t *testing.T) {
	s, err := Open(t.TempDir(), Options{Create: true, Guard: guard(t), Logger: hclog.NewNullLogger()})
	must.NoError(t, err)
	defer s.Close()
	for from := uint64(1); from < 3*noteEvery; from += 512 {
		addBatch(t, s, from, from+511)
	}
	last, err := s.Log.LastIndex()
	must.NoError(t, err)
	l, err := readSegments(s.bolt)
	if err != nil || len(l.Segments) != 1 || l.Reached+noteEvery < last {
		t.Errorf("the list of segments has %d of %d: %v", l.Reached, last, err)
	}
}

// full fills a segment with one write and returns the directory right after it.
func full(t *testing.T) string {
	t.Helper()
	running := t.TempDir()
	s := created(t, running, WAL)
	defer s.Close()
	addBatch(t, s, 1, 3)
	s.wal.meta.mu.Lock() // raft-wal cannot end the segment
	must.NoError(t, s.wal.WAL.StoreLogs(stored(&raft.Log{Index: 4, Term: 1, Data: bytes.Repeat([]byte("x"), segmentInTests)})))
	dir := copied(t, running)
	s.wal.meta.mu.Unlock()
	return dir
}

func stored(e *raft.Log) []*raft.Log {
	e.Extensions = withTrailer(e, 0)
	return []*raft.Log{e}
}

// TestFullSegmentIsSealedAtTheNextStart is about a defect of raft-wal 0.4.2, which
// then refuses every write with "segment is sealed".
func TestFullSegmentIsSealedAtTheNextStart(t *testing.T) {
	dir := full(t)
	for last := uint64(4); last < 7; last++ {
		s := opened(t, dir)
		must.NoError(t, s.Log.StoreLog(entry(last+1)))
		closed(t, s)
	}
	s := opened(t, dir)
	defer s.Close()
	if last, err := s.Log.LastIndex(); last != 7 || err != nil {
		t.Errorf("the log ends at %d, %v", last, err)
	}
}

func TestTornFullSegmentIsRecovered(t *testing.T) {
	dir := full(t)
	edit(t, newest(t, dir, WAL), func(d []byte) { clear(d[segmentInTests/4 : segmentInTests/2]) })
	s := opened(t, dir)
	checkLog(t, s, 1, 3)
	add(t, s, 4, 6)
	closed(t, s)
	checkReopened(t, dir, 1, 6)
}

func TestOldSegmentsAreVerifiedToo(t *testing.T) {
	dir := t.TempDir()
	s := created(t, dir, WAL)
	add(t, s, 1, 3)
	must.NoError(t, s.Log.StoreLog(&raft.Log{Index: 4, Term: 1, Data: make([]byte, segmentInTests)}))
	add(t, s, 5, 8)
	closed(t, s)
	files, err := filepath.Glob(filepath.Join(dir, dirWAL, "*.wal"))
	if err != nil || len(files) != 2 {
		t.Fatalf("%d segments, %v", len(files), err)
	}
	edit(t, files[0], func(d []byte) { d[find(t, d, 2)+20] ^= 1 })
	wantRefused(t, dir, files[0]+" is damaged: entry 2")
	must.NoError(t, os.Remove(files[0]))
	wantRefused(t, dir, files[0])
}

func TestLogIsTruncatedAtBothEnds(t *testing.T) {
	each(t, func(t *testing.T, kind string) {
		dir := written(t, kind)
		s := opened(t, dir)
		took(t, s, 20)
		drop(t, s, 1, 10)
		drop(t, s, 41, 50)
		checkLog(t, s, 11, 40)
		killed := copied(t, dir)
		add(t, s, 41, 45)
		checkLog(t, s, 11, 45)
		closed(t, s)
		for dir, last := range map[string]uint64{dir: 45, killed: 40} {
			checkReopened(t, dir, 11, last)
		}
	})
}

func TestEmptyLogMayStartAtAnyIndex(t *testing.T) {
	each(t, func(t *testing.T, kind string) {
		dir := written(t, kind)
		s := opened(t, dir)
		took(t, s, 100)
		drop(t, s, 1, 50)
		empty := copied(t, dir)
		add(t, s, 101, 105)
		killed := copied(t, dir)
		closed(t, s)
		for _, dir := range []string{dir, killed} {
			checkReopened(t, dir, 101, 105)
		}
		s = opened(t, empty)
		defer s.Close()
		add(t, s, 101, 102)
		checkLog(t, s, 101, 102)
	})
}

func TestUnusedSegmentIsCreatedAgain(t *testing.T) {
	for name, leave := range map[string]func(t *testing.T, file string){
		"not made":     func(t *testing.T, file string) { must.NoError(t, os.Remove(file)) },
		"made in part": func(t *testing.T, file string) { must.NoError(t, os.Truncate(file, 100)) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			s := created(t, dir, WAL)
			killed := copied(t, dir)
			closed(t, s)
			leave(t, newest(t, killed, WAL))
			s = opened(t, killed)
			add(t, s, 1, 5)
			closed(t, s)
			checkReopened(t, killed, 1, 5)
		})
	}
}

// TestSegmentHasContentAheadOfItsEntries shows what makes its syncs cheap.
func TestSegmentHasContentAheadOfItsEntries(t *testing.T) {
	v := vfs{fs.New()}
	dir := t.TempDir()
	f, err := v.Create(dir, "a", 3*zeroAhead)
	must.NoError(t, err)
	at, extended, zeroed := int64(0), 0, int64(0)
	for at <= 3*zeroAhead { // in the end beyond the size that it was made with
		if _, err := f.WriteAt(bytes.Repeat([]byte("x"), 1000), at); err != nil {
			t.Fatal(err)
		}
		at += 1000
		if got := f.(*segmentFile).zeroed; got != zeroed {
			extended, zeroed = extended+1, got
		}
		if zeroed < at {
			t.Fatalf("with entries up to %d the file has content up to %d", at, zeroed)
		}
	}
	must.NoError(t, f.Sync())
	if extended > 5 {
		t.Errorf("the content was extended %d times", extended)
	}
	must.NoError(t, f.Close())
	data, err := os.ReadFile(filepath.Join(dir, "a"))
	if err != nil || len(data) != int(at) || len(bytes.Trim(data, "x")) != 0 {
		t.Errorf("%d bytes, of which some are not what was written: %v", len(data), err)
	}
}
