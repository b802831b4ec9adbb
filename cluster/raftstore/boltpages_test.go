package raftstore

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"waypoint/test/must"
)

// appendEntries stores count entries from the index first on. Some of them are larger than a page.
func appendEntries(t *testing.T, store *raftboltdb.BoltStore, random *rand.Rand, first, count uint64) {
	t.Helper()
	var entries []*raft.Log
	for index := first; index < first+count; index++ {
		entries = append(entries, &raft.Log{Index: index, Data: make([]byte, random.IntN(os.Getpagesize()*3/2))})
	}
	must.NoError(t, store.StoreLogs(entries))
}

func TestEachFileThatBoltWritesPassesTheCheck(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	path := filepath.Join(t.TempDir(), "raft.db")
	next := uint64(1)
	for range 20 {
		store, err := openBolt(path)
		must.NoError(t, err)
		count := 1 + random.Uint64N(600) // The tree gets up to three levels.
		appendEntries(t, store, random, next, count)
		next += count
		if cut := 1 + random.Uint64N(next); random.IntN(2) == 0 {
			must.NoError(t, store.DeleteRange(0, cut))
		} else {
			must.NoError(t, store.DeleteRange(cut, next))
			next = cut
		}
		must.NoError(t, store.Close())
		must.NoError(t, check(path))
	}
}

// rootOfLogs returns the position of the page at which the tree of the entries begins.
func rootOfLogs(t *testing.T, path string) (position int) {
	t.Helper()
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true})
	must.NoError(t, err)
	defer db.Close()
	must.NoError(t, db.View(func(tx *bbolt.Tx) error {
		position = int(tx.Bucket([]byte("logs")).Root()) * db.Info().PageSize
		return nil
	}))
	return position
}

func TestAFlippedBitInABranchPageCausesNoPanic(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	store, err := openBolt(path)
	must.NoError(t, err)
	appendEntries(t, store, rand.New(rand.NewPCG(1, 1)), 1, 8)
	must.NoError(t, store.Close())
	whole, err := os.ReadFile(path)
	must.NoError(t, err)
	root := rootOfLogs(t, path)

	const usedBytes = 16 + 3*(16+8) // the header, and three elements with their keys
	refused := 0
	for bit := range usedBytes * 8 {
		damaged := bytes.Clone(whole)
		damaged[root+bit/8] ^= 1 << (bit % 8)
		must.NoError(t, os.Remove(path))
		must.NoError(t, os.WriteFile(path, damaged, 0o600))
		store, err := openBolt(path)
		switch {
		case err == nil: // The tree is still valid.
			must.NoError(t, store.Close())
		case strings.Contains(err.Error(), "the file is damaged"):
			refused++
		default:
			t.Errorf("bit %d: %v", bit, err)
		}
	}
	if refused < usedBytes*8*9/10 {
		t.Errorf("only %d of %d flipped bits were refused", refused, usedBytes*8)
	}
}
