package btrfs

import (
	"slices"

	"waypoint/internal/sendstream"
)

// Streams call a snapshot by its identity, which is the same on all machines: the UUID that it got on its writer.
//
// "btrfs receive" marks a snapshot with its identity, but the kernel takes a commit for that mark. So a snapshot of a
// working copy has its identity in a note instead, which is an extended attribute of the directory of the snapshots. The
// commit that makes the snapshot makes the note durable too.

// notePrefix is followed by the name of a snapshot. The value is the UUID of the working copy, and then the identity.
const notePrefix = "user.identity."

// namedSnapshot is one of a volume's snapshots.
type namedSnapshot struct {
	subvolume
	name  string
	noted uuid // zero if the snapshot has no note
}

func (s namedSnapshot) identity() uuid {
	if s.noted != (uuid{}) {
		return s.noted
	}
	return s.kernelIdentity()
}

// kernelIdentity is what the kernel calls the snapshot in a stream.
func (s namedSnapshot) kernelIdentity() uuid {
	if s.original != (uuid{}) {
		return s.original
	}
	return s.uuid
}

func (v *Volume) describeSnapshot(name string) (namedSnapshot, error) {
	found, err := withDir(v.SnapshotPath(name), describe)
	if err != nil {
		return namedSnapshot{}, err
	}
	note, err := getAttribute(v.snapshots(), notePrefix+name)
	snapshot := namedSnapshot{subvolume: found, name: name}
	// A note can outlast its snapshot, and another snapshot can then get the name.
	isOfSnapshot := len(note) == 2*len(uuid{}) && uuid(note) == found.source
	if isOfSnapshot {
		snapshot.noted = uuid(note[len(uuid{}):])
	}
	return snapshot, err
}

// snapshotsByIdentity describes the snapshots that have their files, except for those that cannot be read.
func (v *Volume) snapshotsByIdentity() (map[uuid]*namedSnapshot, error) {
	names, err := finishedIn(v.snapshots())
	all := map[uuid]*namedSnapshot{}
	for _, name := range names {
		snapshot, err := v.describeSnapshot(name)
		if err == nil {
			all[snapshot.identity()] = &snapshot
		}
	}
	return all, err
}

// noteIdentity notes the identity of a snapshot that is about to be taken of a working copy.
func (v *Volume) noteIdentity(name string, workingCopy, identity uuid) error {
	return setAttribute(v.snapshots(), notePrefix+name, slices.Concat(workingCopy[:], identity[:]))
}

// forgetIdentity removes the note of a snapshot, if it has one.
func (v *Volume) forgetIdentity(name string) error {
	return removeAttribute(v.snapshots(), notePrefix+name)
}

// identities has the identity of some snapshots, by what the kernel calls them.
type identities map[uuid]uuid

func (all identities) add(s namedSnapshot) { all[s.kernelIdentity()] = s.identity() }

// translate returns a command of the kernel with the identities of the snapshots that it names.
func (all identities) translate(c sendstream.Command) sendstream.Command {
	for _, kind := range []uint16{sendstream.AttrUUID, sendstream.AttrCloneUUID} {
		identity, isKnown := all[c.UUID(kind)]
		if isKnown && identity != c.UUID(kind) {
			c = c.With(kind, identity[:])
		}
	}
	return c
}
