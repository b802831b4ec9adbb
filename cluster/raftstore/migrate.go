package raftstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"waypoint/internal/atomicfile"
)

const (
	// fileNew becomes fileBolt when everything that it refers to is on disk.
	fileNew = "raft.db.new"
	// batchBytes bounds the data copied at a time.
	batchBytes = 4 << 20
)

// Migration is the result of Migrate. From and To are the same if there was nothing
// to do.
type Migration struct {
	From, To    string
	First, Last uint64 // indexes of the first and the last entry; 0 if there are no entries
}

// Entries is the number of entries in the log.
func (m Migration) Entries() uint64 { return count(m.First, m.Last) }

// MigrateOptions configure Migrate.
type MigrateOptions struct {
	Options                             // for opening the logs; only Guard and Logger are used
	Progress func(done, entries uint64) // called regularly; may be nil

	// In tests:
	step  func() // called after everything that changes the disk
	batch int    // bytes that are copied at a time; the default is batchBytes
}

// Migrate copies the log of the stores in dir, which must not be open, to a store of
// kind to. The old log stays in use until the copy has been read back and compared;
// then one rename makes the copy the log, and the old one is removed, because no
// node may start with it again. It can be interrupted at any point: the stores then
// open with the old log or the new one, and Migrate may be called again.
func Migrate(ctx context.Context, dir, to string, opts MigrateOptions) (Migration, error) {
	if opts.step == nil {
		opts.step = func() {}
	}
	if opts.Progress == nil {
		opts.Progress = func(uint64, uint64) {}
	}
	opts.Options.Create = false
	opts.Options.Kind = ""
	old, err := Open(dir, opts.Options)
	if err != nil {
		return Migration{}, err
	}
	m := Migration{From: old.Kind, To: to}
	m.First, m.Last, err = ends(old.Log)
	if err == nil {
		err = removeLeftovers(dir, old.Kind)
	}
	if err == nil && to != old.Kind {
		err = copyStores(ctx, dir, old, to, opts)
	}
	err = errors.Join(err, old.Close())
	if err != nil || to == m.From {
		return m, err
	}
	opts.step()
	if err := os.Rename(filepath.Join(dir, fileNew), filepath.Join(dir, fileBolt)); err != nil {
		return m, err
	}
	opts.step()
	if err := atomicfile.SyncDir(dir); err != nil {
		return m, err
	}
	opts.step()
	return m, removeLeftovers(dir, to)
}

// removeLeftovers removes files and keys of logs that are not in use.
func removeLeftovers(dir, kind string) error {
	if err := os.Remove(filepath.Join(dir, fileNew)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if kind == WAL {
		return nil
	}
	return os.RemoveAll(filepath.Join(dir, dirWAL))
}

// copyStores creates the new stores. The snapshots stay in place.
func copyStores(ctx context.Context, dir string, old *Stores, to string, opts MigrateOptions) error {
	path, segments := filepath.Join(dir, fileNew), filepath.Join(dir, dirWAL)
	opts.Options.Create = true
	opts.Options.Kind = to
	made, err := openStores(path, segments, opts.Options)
	if err != nil {
		return err
	}
	opts.step()
	err = copyState(made, old)
	opts.step()
	if err == nil {
		err = copyLog(ctx, made.Log, old.Log, opts)
	}
	if err = errors.Join(err, made.Close()); err != nil {
		return err
	}
	opts.step()
	opts.Options.Create = false
	if made, err = openStores(path, segments, opts.Options); err != nil {
		return err
	}
	return errors.Join(compare(ctx, made, old), made.Close())
}

// stateKeys are the keys of term and vote.
func stateKeys() []string { return []string{keyTerm, keyVote} }

func copyState(to, from *Stores) error {
	for _, key := range stateKeys() {
		val, err := value(from.bolt, key)
		if err == nil && val != nil {
			err = to.bolt.Set([]byte(key), val)
		}
		if err != nil {
			return fmt.Errorf("copy %s: %w", key, err)
		}
	}
	return nil
}

func copyLog(ctx context.Context, to, from *Log, opts MigrateOptions) error {
	first, last, err := ends(from)
	if err != nil {
		return err
	}
	var batch []*raft.Log
	size := 0
	for i := first; i <= last && i > 0; i++ {
		entry := &raft.Log{}
		if err := from.read(i, entry); err != nil {
			return err
		}
		batch = append(batch, entry)
		size += len(entry.Data)
		batchIsFull := size >= cmp.Or(opts.batch, batchBytes) || len(batch) >= noteEvery
		if !batchIsFull && i < last {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := to.write(batch); err != nil {
			return fmt.Errorf("copy entries up to %d: %w", i, err)
		}
		opts.step()
		opts.Progress(count(first, i), count(first, last))
		batch = nil
		size = 0
	}
	return nil
}

// compare reads the copy and the original again, and returns an error if they differ.
func compare(ctx context.Context, made, old *Stores) error {
	for _, key := range stateKeys() {
		want, err1 := value(old.bolt, key)
		got, err2 := value(made.bolt, key)
		if err := errors.Join(err1, err2); err != nil || !bytes.Equal(got, want) {
			return fmt.Errorf("the copy of %s differs: %w", key, errors.Join(err, errDamaged))
		}
	}
	first, last, err1 := ends(old.Log)
	madeFirst, madeLast, err2 := ends(made.Log)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if first != madeFirst || last != madeLast {
		return fmt.Errorf("the copy has entries %d to %d instead of %d to %d", madeFirst, madeLast, first, last)
	}
	for i := first; i <= last && i > 0; i++ {
		var want, got raft.Log
		if err := errors.Join(ctx.Err(), old.Log.read(i, &want), made.Log.read(i, &got)); err != nil {
			return err
		}
		if got.Term != want.Term || got.Type != want.Type || !bytes.Equal(got.Data, want.Data) ||
			!bytes.Equal(got.Extensions, want.Extensions) || !got.AppendedAt.Equal(want.AppendedAt) {
			return fmt.Errorf("the copy of entry %d differs", i)
		}
	}
	return nil
}

func ends(logs raft.LogStore) (first, last uint64, err error) {
	first, err1 := logs.FirstIndex()
	last, err2 := logs.LastIndex()
	return first, last, errors.Join(err1, err2)
}

func count(first, last uint64) uint64 {
	if first == 0 {
		return 0
	}
	return last - first + 1
}
