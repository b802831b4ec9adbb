package journalpb

import (
	"slices"
	"strings"
)

// Volume returns the volume with a name, or nil.
func (x *Entry) Volume(name string) *Volume {
	for _, v := range x.GetVolumes() {
		if v.GetName() == name {
			return v
		}
	}
	return nil
}

// Changed returns the volumes for which the entry has a stream.
func (x *Entry) Changed() []*Volume {
	isUnchanged := func(v *Volume) bool { return v.GetRound().Compare(v.GetParent()) == 0 }
	return slices.DeleteFunc(slices.Clone(x.GetVolumes()), isUnchanged)
}

// PositionOf returns the position of the database with an ID, or nil.
func PositionOf(positions []*Position, id string) *Position {
	for _, p := range positions {
		if p.GetDatabaseId() == id {
			return p
		}
	}
	return nil
}

// Changes reports whether a volume has other files at the point than in its base. The point may be nil.
func (x *Point) Changes(volume string) bool { return slices.Contains(x.GetChangedVolumes(), volume) }

// JoinOf returns nil unless the files that a volume has at the point begin empty. The point may be nil.
func (x *Point) JoinOf(volume string) *Join {
	for _, join := range x.GetJoins() {
		if join.GetName() == volume {
			return join
		}
	}
	return nil
}

// IsGone reports whether the path does not exist in a version, which may be nil.
func (x *Version) IsGone() bool {
	return x.GetKind() == PathChange_KIND_DELETED || x.GetKind() == PathChange_KIND_MOVED_AWAY
}

// Verb returns a text such as "moved away".
func (x *Version) Verb() string {
	return strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(x.GetKind().String(), "KIND_")), "_", " ")
}
