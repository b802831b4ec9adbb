//go:build linux

package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/bbolt"

	"waypoint/test/harness"
)

// pageSize is that of the bolt file, and the piece of either store that gets
// one wrong bit: a smaller share could hit only what is not in use any more.
const pageSize = 4096

// truncateLog cuts off the end of a node's Raft log.
func truncateLog(ctx context.Context, s *injection) (healFunc, error) {
	return s.damage(ctx, "cut the log", func(f *os.File, used int64) (string, error) {
		size := used/10 + s.random.Int64N(used*8/10)
		return fmt.Sprintf("at %d of %d bytes", size, used), f.Truncate(size)
	})
}

// flipBits changes bits of a node's Raft log.
func flipBits(ctx context.Context, s *injection) (healFunc, error) {
	return s.damage(ctx, "flip bits of the log", func(f *os.File, used int64) (string, error) {
		bits := 0
		// What comes last may look like a write that was not finished.
		for at := int64(0); at < used*9/10; at += pageSize {
			if err := flip(f, at+s.random.Int64N(min(pageSize, used*9/10-at)), s.random); err != nil {
				return "", err
			}
			bits++
		}
		return fmt.Sprintf("%d of them in %d bytes", bits, used), nil
	})
}

func flip(f *os.File, at int64, random *rand.Rand) error {
	one := make([]byte, 1)
	if _, err := f.ReadAt(one, at); err != nil {
		return err
	}
	one[0] ^= 1 << random.IntN(8)
	_, err := f.WriteAt(one, at)
	return err
}

// damage changes the log of a node that was killed. It must not start with it,
// and is replaced.
func (s *injection) damage(ctx context.Context, what string, change func(f *os.File, used int64) (string, error)) (healFunc, error) {
	n := s.victim(ctx)
	s.timeline.note("kill %s", n.Name)
	n.Kill()
	path, err := newestLog(n)
	if err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close() // also in a panic: a process cannot end with a file open on a disk that it serves
	used, err := usedBytes(f)
	if err != nil {
		return nil, err
	}
	if used < pageSize || isEmptyBolt(s.behindDisk(path)) { // as after a snapshot has replaced the log
		s.timeline.note("%s of %s has too few entries to damage", filepath.Base(path), n.Name)
		return func(ctx context.Context) error { return s.startAgain(ctx, n) }, nil
	}
	how, err := change(f, used)
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	s.timeline.note("%s of %s, %s, %s", what, n.Name, filepath.Base(path), how)
	if err := refusesToStart(ctx, n, "damaged"); err != nil {
		return nil, err
	}
	s.timeline.note("%s refuses to start: %s", n.Name, n.LastLog(1))
	if err := s.remove(ctx, n); err != nil {
		return nil, err
	}
	return nil, errors.Join(s.checkService(ctx, n), s.replace(ctx, n))
}

// newestLog is the file that a node writes its newest entries to.
func newestLog(n *harness.Node) (string, error) {
	segments, err := filepath.Glob(filepath.Join(n.Data, "raft", "wal", "*.wal"))
	if err != nil {
		return "", err
	}
	if len(segments) == 0 {
		return filepath.Join(n.Data, "raft", "raft.db"), nil
	}
	return slices.Max(segments), nil // names begin with their order
}

// usedBytes is where the last byte of a file is that is not zero: files are made
// larger than what is in them.
func usedBytes(f *os.File) (int64, error) {
	all, err := io.ReadAll(f)
	return int64(len(bytes.TrimRight(all, "\x00"))), err
}

// isEmptyBolt reports whether a file of bolt has so few entries that damage may only hit free space. Bolt does not clear
// the pages of deleted entries.
//
// The path must not lead through a disk that this process serves. Bolt maps the file, and the garbage collector would
// stop the disk while it waits for a goroutine that waits for a page.
func isEmptyBolt(path string) (isEmpty bool) {
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return false // The log is of the other kind.
	}
	defer db.Close()
	_ = db.View(func(tx *bbolt.Tx) error {
		isEmpty = tx.Bucket([]byte("logs")).Stats().LeafInuse < 16*pageSize
		return nil
	})
	return isEmpty
}
