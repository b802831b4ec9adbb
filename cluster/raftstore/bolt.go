package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"io"
	"os"
	"runtime/debug"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// lockWait is how long an open waits for another process to close the file.
const lockWait = time.Second

func openBolt(path string) (*raftboltdb.BoltStore, error) {
	if _, err := os.Stat(path); err == nil {
		if err := check(path); err != nil {
			return nil, err
		}
	}
	// This begins with a transaction, which also syncs data that a killed process
	// has written but not synced.
	return raftboltdb.New(raftboltdb.Options{
		Path: path,
		BoltOptions: &bbolt.Options{
			Timeout:        lockWait,
			NoFreelistSync: true,
			FreelistType:   bbolt.FreelistMapType,
		},
	})
}

// check reads a whole existing file. Bolt panics on damage, and causes a memory fault on a file that
// was cut short. Later that would happen in bolt's own goroutines, where it cannot be
// turned into an error.
func check(path string) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("the file is damaged: %v", r)
		}
	}()
	if err := checkMeta(path); err != nil {
		return err
	}
	db, err := bbolt.Open(path, 0, &bbolt.Options{Timeout: lockWait, ReadOnly: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	if err := db.View(checkPages); err != nil {
		return err
	}
	return db.View(walk)
}

// Bolt's two meta pages: a page header, then in the byte order of the machine
// magic, version, page size, flags, root, freelist, high water mark, transaction
// and the checksum of all that. Bolt writes them alternately, so one is a transaction
// older.
const (
	boltPageHeader = 16
	boltPageSize   = 8  // position of the page size in the meta
	boltMetaSum    = 56 // position of the checksum, and the length that it covers
	boltMetaSize   = 64
	boltMagic      = 0xED0CDAED
)

// checkMeta checks that both meta pages are valid. With only one, bolt would silently
// go back by a transaction and lose the last vote or entries.
func checkMeta(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size() == 0 {
		// Bolt would take the file for a new database.
		return errors.New("the file is damaged: it is empty")
	}
	at := int64(0)
	for i := range 2 {
		meta := make([]byte, boltMetaSize)
		if _, err := f.ReadAt(meta, at+boltPageHeader); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		sum := fnv.New64a()
		sum.Write(meta[:boltMetaSum])
		hasMagic := binary.NativeEndian.Uint32(meta) == boltMagic
		sumMatches := binary.NativeEndian.Uint64(meta[boltMetaSum:]) == sum.Sum64()
		if !hasMagic || !sumMatches {
			return fmt.Errorf("the file is damaged: meta page %d is invalid", i)
		}
		at = int64(binary.NativeEndian.Uint32(meta[boltPageSize:]))
	}
	return nil
}

// walk reads every key and value and checks their order, also in small buckets, which have no pages of their own.
func walk(tx *bbolt.Tx) error {
	sum := crc32.NewIEEE()
	return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
		var last []byte
		return b.ForEach(func(k, v []byte) error {
			if bytes.Compare(last, k) >= 0 && last != nil {
				return fmt.Errorf("the file is damaged: keys of %q are out of order", name)
			}
			last = append(last[:0], k...)
			sum.Write(v) // Reading the value causes a fault if its page is missing.
			return nil
		})
	})
}

// value returns the value of a key, or nil if the key is missing.
func value(bolt *raftboltdb.BoltStore, key string) ([]byte, error) {
	v, err := bolt.Get([]byte(key))
	if err != nil && !errors.Is(err, errNotFound) {
		return nil, fmt.Errorf("read %s: %w", key, err)
	}
	return v, nil
}
