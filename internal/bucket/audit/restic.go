package audit

import (
	"context"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"waypoint/errs"
	"waypoint/internal/amount"
)

// Restic makes a snapshot only when the index has all of its data, and never looks whether the data files in that index
// still exist. So a snapshot is complete if they all exist, and the index has not lost the snapshot's own entry.

const (
	// maxListings is how often a repository is listed while its index keeps changing.
	maxListings = 5
	// clockMargin is how far the clock of a database's member may be from the cluster's.
	clockMargin = 10 * time.Minute
)

// resticCache has what was read from a repository of restic. An object's name is the hash of its content.
type resticCache struct {
	usedAt time.Time // guarded by the Checker

	mu        sync.Mutex
	keyName   string
	key       resticKey
	indexes   map[string]resticIndex
	snapshots map[string]resticSnapshot
}

type resticIndex struct {
	packs map[string]int64 // how long each data file is at least, by its ID
	trees map[treeID]bool
}

// treeID is the beginning of the ID of a directory's description.
type treeID [12]byte

func treeIDOf(id string) (short treeID) {
	copy(short[:], id)
	return short
}

type resticSnapshot struct {
	Time time.Time `json:"time"`
	Tree string    `json:"tree"`
}

// hasAll lists a repository only once, which is enough to show that nothing is missing. While restic is at work, that listing
// can lack objects that exist, so false means nothing.
func (c *resticCache) hasAll(ctx context.Context, r repository, parts []part) bool {
	objects, err := r.list(ctx, "")
	if err != nil || c.load(ctx, r, objects) != nil || c.checkPacks(objects) != nil {
		return false
	}
	return !slices.ContainsFunc(parts, func(p part) bool { return c.check(p) != nil })
}

// open brings the cache up to date, and returns the check of a single backup.
func (c *resticCache) open(ctx context.Context, r repository) (func(part) error, error) {
	var err error
	for range maxListings {
		var objects map[string]int64
		objects, err = listAtRest(ctx, r)
		if err == nil {
			err = c.load(ctx, r, objects)
		}
		if err == nil {
			return c.check, c.checkPacks(objects)
		}
		if !errs.Is(err, errs.NotFound) && !errs.Is(err, errs.Conflict) { // Otherwise restic is at work there.
			break
		}
	}
	return nil, err
}

// listAtRest lists a repository, unless its index changes meanwhile. Restic deletes a data file only after the index
// files that name it.
func listAtRest(ctx context.Context, r repository) (map[string]int64, error) {
	before, err := r.list(ctx, "index")
	if err != nil {
		return nil, err
	}
	objects, err := r.list(ctx, "")
	if err != nil {
		return nil, err
	}
	after, err := r.list(ctx, "index")
	if err == nil && !maps.Equal(before, after) {
		return nil, errs.New(errs.Conflict, "the repository %s keeps changing", r.place.Path())
	}
	maps.DeleteFunc(objects, func(name string, _ int64) bool { return path.Dir(name) == "index" })
	maps.Copy(objects, after)
	return objects, err
}

func (c *resticCache) load(ctx context.Context, r repository, objects map[string]int64) (err error) {
	switch {
	case len(objects) == 0:
		return lack("all objects")
	case objects["config"] == 0:
		return lack("the object config")
	case objects[c.keyName] == 0:
		c.keyName, c.key, err = findKey(ctx, r, namesIn(objects, "keys"))
		if err != nil {
			return err
		}
		c.indexes, c.snapshots = map[string]resticIndex{}, map[string]resticSnapshot{}
	}
	if err := refresh(ctx, r, c.key, c.indexes, namesIn(objects, "index"), parseIndex); err != nil {
		return err
	}
	return refresh(ctx, r, c.key, c.snapshots, namesIn(objects, "snapshots"), parseSnapshot)
}

// namesIn returns the sorted names of the objects in a folder.
func namesIn(objects map[string]int64, folder string) (names []string) {
	for name := range objects {
		if path.Dir(name) == folder {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// refresh makes a cache have exactly the objects with these sorted names.
func refresh[T any](
	ctx context.Context, r repository, key resticKey, cache map[string]T, names []string, parse func([]byte) (T, error),
) error {
	maps.DeleteFunc(cache, func(name string, _ T) bool {
		_, isListed := slices.BinarySearch(names, name)
		return !isListed
	})
	for _, name := range names {
		if _, isCached := cache[name]; isCached {
			continue
		}
		text, err := key.readJSON(ctx, r, name)
		if err != nil {
			return err
		}
		parsed, err := parse(text)
		if err != nil {
			return errDamaged(name)
		}
		cache[name] = parsed
	}
	return nil
}

func parseSnapshot(text []byte) (s resticSnapshot, err error) {
	err = json.Unmarshal(text, &s)
	return s, err
}

func parseIndex(text []byte) (resticIndex, error) {
	var file struct {
		Packs []struct {
			ID    string
			Blobs []struct {
				ID, Type       string
				Offset, Length int64
			}
		}
	}
	err := json.Unmarshal(text, &file)
	index := resticIndex{packs: map[string]int64{}, trees: map[treeID]bool{}}
	for _, pack := range file.Packs {
		for _, blob := range pack.Blobs {
			index.packs[pack.ID] = max(index.packs[pack.ID], blob.Offset+blob.Length)
			if blob.Type == "tree" {
				index.trees[treeIDOf(blob.ID)] = true
			}
		}
	}
	return index, err
}

// checkPacks looks for all data files of the index. It is not known which snapshots need which of them.
func (c *resticCache) checkPacks(objects map[string]int64) error {
	missing := map[string]bool{}
	for _, index := range c.indexes {
		for id, size := range index.packs {
			if objects[path.Join("data", id[:min(len(id), 2)], id)] < size {
				missing[id] = true
			}
		}
	}
	if len(missing) > 0 {
		return lack(amount.Count(len(missing), "data file"))
	}
	return nil
}

func (c *resticCache) check(p part) error {
	snapshot, isFound := c.snapshotOf(p)
	if !isFound {
		return lack("its object in the folder snapshots")
	}
	for _, index := range c.indexes {
		if index.trees[treeIDOf(snapshot.Tree)] {
			return nil
		}
	}
	return lack("a part of the index")
}

// snapshotOf finds the snapshot of a volume by its ID, and that of a database by its time.
func (c *resticCache) snapshotOf(p part) (newest resticSnapshot, isFound bool) {
	from, until := p.checkpoint.GetTakenAt().AsTime().Add(-clockMargin), time.Now()
	if savedAt := p.checkpoint.GetSavedAt(); savedAt != nil {
		until = savedAt.AsTime()
	}
	for name, s := range c.snapshots {
		fits := s.Time.After(from) && s.Time.Before(until.Add(clockMargin))
		if p.volume != nil {
			fits = strings.HasPrefix(path.Base(name), p.volume.GetBackupId())
		}
		if fits && !s.Time.Before(newest.Time) {
			newest, isFound = s, true
		}
	}
	return newest, isFound
}
