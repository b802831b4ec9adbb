package journal

import (
	"context"
	"errors"
	"io"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/journalpb"
	"waypoint/internal/bucket"
)

// This file finds out what an entry has done to one path, without the download of its files.

const (
	pathsSuffix = ".paths"
	// maxPathsBytes bounds the list of one volume. A longer one counts as damaged.
	maxPathsBytes = 64 << 20
)

// ErrBudget means that a search would have to download more than its Budget.
var ErrBudget = errors.New("the search would download too much")

// Budget is how many bytes of entries a search may still download. Only the journals of releases 0.5 and 0.6 need much
// of it, because they lack lists of paths. It is not safe for concurrent use.
type Budget struct{ Bytes int64 }

// spend reports whether the budget has some bytes left, and takes them. A nil budget has no limit.
func (b *Budget) spend(bytes int64) bool {
	if b == nil {
		return true
	}
	b.Bytes -= bytes
	return b.Bytes >= 0
}

func pathsName(entry Name) indexName { return indexName(entry.String() + pathsSuffix) }

func (j Journal) hasPaths(entry Name) bool { return j.listed[pathsName(entry).String()].Name != "" }

// writePaths makes one short attempt to store all changes of an entry. It returns 1 if it has succeeded. The object is like
// the entry, with a journalpb.Changes in the place of each stream.
func (j Journal) writePaths(ctx context.Context, e Entry, changes []*journalpb.Changes) uint64 {
	ctx, cancel := context.WithTimeout(ctx, shortUpload)
	defer cancel()

	_, err := j.write(ctx, pathsName(e.Name), e.Entry, func(v *journalpb.Volume, w io.Writer) error {
		data, err := proto.Marshal(ofVolume(changes, v.GetName()))
		if err == nil {
			_, err = w.Write(data)
		}
		return err
	})
	if err != nil {
		return 0
	}
	return 1
}

// readPaths returns what writePaths has stored for a listed entry. It fails with a fault if there is nothing sound.
func (j Journal) readPaths(ctx context.Context, name Name) (_ Entry, changes []*journalpb.Changes, _ error) {
	if !j.hasPaths(name) {
		return Entry{}, nil, j.fault(pathsName(name), "is missing")
	}
	header, err := j.read(ctx, pathsName(name), nil, func(_ *journalpb.Volume, stream io.Reader) error {
		data, err := io.ReadAll(io.LimitReader(stream, maxPathsBytes+1))
		if err != nil {
			return err
		}
		c := &journalpb.Changes{}
		if len(data) > maxPathsBytes || proto.Unmarshal(data, c) != nil {
			return bucket.ErrDamaged
		}
		changes = append(changes, c)
		return nil
	})
	return Entry{Name: name, Entry: header}, changes, err
}

// readChangesOfEntry is like readPaths, but downloads the whole entry.
func (j Journal) readChangesOfEntry(ctx context.Context, name Name) (_ Entry, changes []*journalpb.Changes, _ error) {
	e, err := j.Read(ctx, name, func(v *journalpb.Volume, stream io.Reader) error {
		changes = append(changes, changesOf(v, stream))
		return nil
	})
	return e, changes, err
}

func ofVolume(changes []*journalpb.Changes, volume string) *journalpb.Changes {
	at := slices.IndexFunc(changes, func(c *journalpb.Changes) bool { return c.GetVolume() == volume })
	if at < 0 {
		return nil
	}
	return changes[at]
}

// ChangeAt returns what the step has done to a clean path of a volume, or the zero value. It may fail with ErrBudget.
func (step Step) ChangeAt(ctx context.Context, volume, name string) (journalpb.PathChange_Kind, error) {
	listed := ofVolume(step.GetVolumes(), volume)
	below := string(listed.GetMoreBelow())
	mayBeUnlisted := below != "" && (isWithin(name, below) || isWithin(below, name))
	if kind := kindAt(listed, name); kind != 0 || !mayBeUnlisted {
		return kind, nil
	}

	j := step.journal
	_, changes, err := j.readPaths(ctx, step.Name)
	if IsFault(err) {
		if !j.Budget.spend(j.listed[step.Name.String()].Size) {
			return 0, ErrBudget
		}
		_, changes, err = j.readChangesOfEntry(ctx, step.Name)
	}
	if IsFault(err) { // No restore gets anything from a damaged entry.
		return 0, nil
	}
	return kindAt(ofVolume(changes, volume), name), err
}
