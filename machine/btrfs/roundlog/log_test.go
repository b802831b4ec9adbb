package roundlog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

func open(t *testing.T, dir string) (*Log, []*Entry) {
	t.Helper()
	l, entries, err := Open(dir)
	must.NoError(t, err)
	t.Cleanup(func() { must.NoError(t, l.Close()) })
	return l, entries
}

// appendBatch appends streams as one batch.
func appendBatch(t *testing.T, l *Log, id string, streams ...[]byte) []*Entry {
	var members []*Member
	for range streams {
		members = append(members, l.Join(id))
	}
	entries := make([]*Entry, len(streams))
	var appends sync.WaitGroup
	for i, m := range members {
		appends.Go(func() {
			record := Record{Volume: fmt.Sprint(i), Name: id, Identity: [16]byte{1}, Parent: [16]byte{2}, Room: 3, Deleted: []string{"", id}}
			var err error
			entries[i], err = m.Append(record, streams[i])
			if err != nil {
				t.Error(err)
			}
		})
	}
	appends.Wait()
	return entries
}

func streamOf(t *testing.T, e *Entry) []byte {
	stream, err := io.ReadAll(e.Stream())
	must.NoError(t, err)
	return stream
}

// Each step appends a batch, and then looks at what a power cut could have left of that append.
func TestAPowerCutKeepsEarlierAppendsAndNoPartOfABatch(t *testing.T) {
	t.Parallel()
	source := rand.NewChaCha8([32]byte{1})
	random := rand.New(source)
	l, _ := open(t, t.TempDir())
	var held []*Entry
	streams := map[*Entry][]byte{}
	for step := range 60 {
		before := map[*segment][]byte{}
		for _, s := range l.segments {
			before[s], _ = os.ReadFile(s.file.Name())
		}
		batch := make([][]byte, 1+random.IntN(3))
		for i := range batch {
			batch[i] = make([]byte, random.IntN(1<<(8+random.IntN(13))))
			_, _ = source.Read(batch[i])
		}
		appended := appendBatch(t, l, fmt.Sprint(step), batch...)
		for i, e := range appended {
			streams[e] = batch[i]
		}

		var found []*Entry
		isTorn := false
		for _, s := range l.segments {
			data, err := os.ReadFile(s.file.Name())
			must.NoError(t, err)
			old := append(before[s], make([]byte, len(data)-len(before[s]))...)
			const sector = 512
			for at := 0; at < len(data) && step%2 == 1; at += sector {
				if !bytes.Equal(data[at:at+sector], old[at:at+sector]) && random.IntN(3) == 0 {
					copy(data[at:at+sector], old[at:])
					isTorn = true
				}
			}
			for _, e := range decodeSegment(s.salt, data) {
				e.segment = s
				found = append(found, e)
			}
		}
		isFound := func(want *Entry) bool {
			return slices.ContainsFunc(found, func(e *Entry) bool { return reflect.DeepEqual(e, want) && bytes.Equal(streamOf(t, e), streams[want]) })
		}
		for _, e := range held {
			if !isFound(e) {
				t.Fatalf("step %d has lost %+v", step, e)
			}
		}
		for _, e := range appended {
			if isFound(e) != isFound(appended[0]) || !isFound(e) && !isTorn {
				t.Fatalf("step %d has kept only a part of its batch", step)
			}
		}
		held = append(held, appended...)
		released := random.IntN(len(held)/2 + 1)
		l.Release(held[:released]...)
		held = held[released:]
	}
	if len(l.segments) != 2 {
		t.Errorf("the log has %d segments, although two can take turns", len(l.segments))
	}
}

func TestOpenFindsWhatWasNotReleased(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	l, _ := open(t, dir)
	// Each of the large streams fills a segment.
	l.Release(appendBatch(t, l, "released", make([]byte, segmentSize))...)
	streams := [][]byte{make([]byte, segmentSize), []byte("second"), make([]byte, segmentSize), []byte("fourth")}
	for _, stream := range streams {
		appendBatch(t, l, "", stream)
	}
	must.NoError(t, l.Close())

	l, entries := open(t, dir)
	if !slices.EqualFunc(entries, streams, func(e *Entry, want []byte) bool { return bytes.Equal(streamOf(t, e), want) }) {
		t.Fatalf("the log has %d entries, or the wrong ones", len(entries))
	}
	next := appendBatch(t, l, "", nil)[0]
	if next.Sequence <= entries[3].Sequence {
		t.Errorf("the sequence %d follows %d", next.Sequence, entries[3].Sequence)
	}
	l.Release(append(entries, next)...)
	must.NoError(t, l.Close())
	if left, _ := os.ReadDir(dir); len(left) > 0 || l.Held() != (Held{}) {
		t.Errorf("the empty log has %v and holds %v", left, l.Held())
	}
}

func TestAppendsDuringAFlushShareTheNext(t *testing.T) {
	t.Parallel()
	l, _ := open(t, t.TempDir())
	const count = 5
	var appends sync.WaitGroup
	l.writing.Lock()
	for i := range count {
		appends.Go(func() {
			id := fmt.Sprint(i)
			leaving, appending := l.Join(id), l.Join(id)
			appends.Go(leaving.Leave)
			if _, err := appending.Append(Record{}, nil); err != nil {
				t.Error(err)
			}
		})
	}
	wait.For(t, time.Minute, "all appends to wait", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.queued != nil && len(l.queued.entries) == count
	})
	l.writing.Unlock()
	appends.Wait()
	if l.Sequence() != 1 {
		t.Errorf("%d appends have taken %d flushes", count, l.Sequence())
	}
}

func FuzzFrame(f *testing.F) {
	const salt = "salt"
	whole := (&frame{entries: []*Entry{{Record: Record{Volume: "v", Deleted: []string{"d"}}}}, streams: [][]byte{{1}}}).encode(salt, 1, 0)
	f.Add(bytes.TrimRight(whole, "\x00")[len(salt)+headerSize:])
	f.Add(bytes.Repeat([]byte{0xff}, 80))
	f.Fuzz(func(t *testing.T, records []byte) {
		// The fuzzer would not find a right checksum.
		rest := slices.Concat(binary.LittleEndian.AppendUint64(nil, uint64(len(records))), make([]byte, 8), records)
		data := slices.Concat([]byte(salt), binary.LittleEndian.AppendUint32(nil, checksum(rest)), rest)
		entries, _ := decodeFrame(salt, data, 0)
		again := &frame{entries: entries}
		for _, e := range entries {
			again.streams = append(again.streams, data[e.offset:e.offset+e.size])
		}
		encoded := again.encode(salt, 0, 0)
		if got := decodeSegment(salt, encoded); !reflect.DeepEqual(got, entries) {
			t.Fatalf("%+v is read again as %+v", entries, got)
		}
		if got := decodeSegment("else", encoded); len(got) > 0 {
			t.Fatalf("another segment has %+v", got)
		}
	})
}
