package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"waypoint/test/must"
)

func logOn(disk raft.LogStore) *Log {
	return &Log{disk: disk, guard: NewGuard(time.Minute, func(error) {}), file: func(uint64) string { return "the-file" }}
}

func TestEntryWithChecksumIsReadBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		logs := raft.NewInmemStore()
		s := logOn(logs)
		blob := rapid.SliceOfN(rapid.Byte(), 0, 40)
		var batch []*raft.Log
		for i := range rapid.IntRange(1, 5).Draw(t, "entries") {
			batch = append(batch, &raft.Log{
				Index: uint64(i + 7), Term: rapid.Uint64().Draw(t, "term"), Type: raft.LogType(rapid.IntRange(0, 5).Draw(t, "type")),
				Data: blob.Draw(t, "data"), Extensions: blob.Draw(t, "extensions"),
			})
		}
		before := fmt.Sprintf("%+v", *batch[0])
		must.NoError(t, s.StoreLogs(batch))
		if after := fmt.Sprintf("%+v", *batch[0]); after != before {
			t.Fatalf("the caller's entry was changed from %s to %s", before, after)
		}
		for i, want := range batch {
			var got, stored raft.Log
			must.NoError(t, errors.Join(s.read(want.Index, &got), logs.GetLog(want.Index, &stored)))
			position, err := removeTrailer(&stored)
			must.NoError(t, err)
			if got.Term != want.Term || got.Type != want.Type || !bytes.Equal(got.Data, want.Data) || !bytes.Equal(got.Extensions, want.Extensions) || position != uint32(i) {
				t.Fatalf("entry %+v came back as %+v at %d", want, got, position)
			}
		}
	})
}

func TestChangedEntryIsDetected(t *testing.T) {
	original := &raft.Log{Index: 3, Term: 2, Type: raft.LogCommand, Data: []byte("data"), Extensions: []byte("ext")}
	for name, change := range map[string]func(e *raft.Log){
		"index":      func(e *raft.Log) { e.Index++ },
		"term":       func(e *raft.Log) { e.Term++ },
		"type":       func(e *raft.Log) { e.Type = raft.LogNoop },
		"data":       func(e *raft.Log) { e.Data = []byte("dbta") },
		"no data":    func(e *raft.Log) { e.Data = nil },
		"moved":      func(e *raft.Log) { e.Data, e.Extensions = []byte("datae"), e.Extensions[1:] },
		"extensions": func(e *raft.Log) { e.Extensions[0] ^= 4 },
		"position":   func(e *raft.Log) { e.Extensions[6] ^= 4 },
		"checksum":   func(e *raft.Log) { e.Extensions[8] ^= 4 },
		"version":    func(e *raft.Log) { e.Extensions[len(e.Extensions)-1]++ },
		"plain":      func(e *raft.Log) { e.Extensions = nil },
	} {
		t.Run(name, func(t *testing.T) {
			e := *original
			e.Extensions = withTrailer(original, 1)
			change(&e)
			logs := raft.NewInmemStore()
			must.NoError(t, logs.StoreLog(&e))
			var got raft.Log
			err := logOn(logs).GetLog(e.Index, &got)
			if !errors.Is(err, errDamaged) || !strings.Contains(err.Error(), fmt.Sprintf("the-file is damaged: entry %d", e.Index)) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestMisplacedEntryIsDamaged(t *testing.T) {
	e := &raft.Log{Index: 3, Term: 2}
	e.Extensions = withTrailer(e, 0)
	s := logOn(swapped{raft.NewInmemStore(), e})
	var got raft.Log
	if err := s.GetLog(4, &got); !errors.Is(err, errDamaged) {
		t.Errorf("got %v", err)
	}
}

// swapped answers every read with the same entry.
type swapped struct {
	*raft.InmemStore
	entry *raft.Log
}

func (s swapped) GetLog(_ uint64, entry *raft.Log) error {
	*entry = *s.entry
	return nil
}

// flip changes one byte of the newest file of a log where needle is found.
func flip(t *testing.T, file, needle string) {
	t.Helper()
	data, err := os.ReadFile(file)
	must.NoError(t, err)
	at := bytes.LastIndex(data, []byte(needle))
	if at < 0 {
		t.Fatalf("%s does not hold %s", file, needle)
	}
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	must.NoError(t, err)
	defer f.Close()
	if _, err := f.WriteAt([]byte{data[at] ^ 1}, int64(at)); err != nil {
		t.Fatal(err)
	}
}

func TestFlippedBitIsDetectedAtStart(t *testing.T) {
	each(t, func(t *testing.T, kind string) {
		dir := written(t, kind)
		file := newest(t, dir, kind)
		flip(t, file, strings.Repeat("33", 100))
		want := file + " is damaged: entry 33:"
		if kind == WAL {
			want = file + " is damaged: entry 31 cannot be read" // the first of its batch
		}
		wantRefused(t, dir, want)
	})
}

func TestFlippedBitIsFatalWhileTheNodeRuns(t *testing.T) {
	each(t, func(t *testing.T, kind string) {
		dir := written(t, kind)
		var fatal error
		s := opened(t, dir)
		defer s.Close()
		log := s.Log
		log.guard.fatal = func(err error) { fatal = err }
		flip(t, newest(t, dir, kind), strings.Repeat("33", 100))
		var got raft.Log
		if err := log.GetLog(32, &got); err != nil || fatal != nil {
			t.Fatalf("whole entry: %v, fatal %v", err, fatal)
		}
		if err := log.GetLog(33, &got); !errors.Is(err, errDamaged) || !errors.Is(fatal, errDamaged) {
			t.Errorf("damaged entry: %v, fatal %v", err, fatal)
		}
	})
}

func TestLargeEntriesAreNotKeptInMemory(t *testing.T) {
	disk := raft.NewInmemStore()
	log := logOn(disk)
	for index, size := range []int{1: 10, 2: maxCached + 1, 3: 10} {
		if index > 0 {
			must.NoError(t, log.StoreLog(&raft.Log{Index: uint64(index), Data: make([]byte, size)}))
		}
	}
	read := func(index uint64) (size int, err error) {
		var entry raft.Log
		err = log.GetLog(index, &entry)
		return len(entry.Data), err
	}
	if size, err := read(2); err != nil || size != maxCached+1 {
		t.Errorf("the large entry has %d bytes, %v", size, err)
	}
	must.NoError(t, disk.DeleteRange(1, 3)) // what is left is in memory
	for index, cached := range map[uint64]bool{1: true, 2: false, 3: true} {
		if _, err := read(index); (err == nil) != cached {
			t.Errorf("entry %d is in memory: %v, want %v", index, err == nil, cached)
		}
	}
}

func TestCacheHasNoEntriesThatTheLogLacks(t *testing.T) {
	log := logOn(raft.NewInmemStore())
	missing := func(what string, index uint64) {
		if err := log.GetLog(index, &raft.Log{}); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("%s: %v", what, err)
		}
	}
	must.NoError(t, log.StoreLogs(batch(1, 3)))
	missing("an entry with the same place in the ring", 1+cached)
	must.NoError(t, log.DeleteRange(3, 3))
	missing("a deleted entry", 3)
	log.guard.fail(errors.New("input/output error"))
	if log.StoreLog(entry(3)) == nil {
		t.Error("an entry was stored after a failure")
	}
	missing("an entry that was not written", 3)
}
