// Package journal keeps the changes of a workspace between its backups in the cluster's bucket. It must not know where
// the changes come from, nor how they are applied.
//
// Each change is one object, called an entry:
//
//	FOLDER/journal/PROJECT/WORKSPACE/SEGMENT/SEQUENCE-GENERATION-TIME
//
// A segment is a folder named SEQUENCE-TIME-CHECKPOINT. Its first entry leads to the files of that checkpoint, the base,
// so a restore needs only the entries from its base on. Sequence numbers go on across segments, and each entry names
// the one before it. Such a series is a chain. An entry without a parent begins a new chain.
//
// A segment also has indexes, named like an entry with the suffix ".index". Each says which files a series of entries up to
// that one has changed. They only save downloads: a reader gets the same from the entries that no index has. If an entry has
// changed more files than an index lists, an object with the suffix ".paths" names them all.
//
// Many stores have no conditional writes, so an upload that was given up can still arrive. A writer therefore takes a
// higher generation whenever it does not know the fate of the last upload, and readers prefer the higher generation.
package journal

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
)

// Segment names the folder of the entries from one base to the next.
type Segment struct {
	Sequence uint64 // of its first entry
	Millis   int64  // the Unix time of its base
	BaseID   string
}

// String returns the name of the folder.
func (s Segment) String() string { return fmt.Sprintf("%012d-%d-%s", s.Sequence, s.Millis, s.BaseID) }

// Time returns the time of the segment's base.
func (s Segment) Time() time.Time { return time.UnixMilli(s.Millis).UTC() }

// ParseSegment is the inverse of Segment.String.
func ParseSegment(text string) (s Segment, ok bool) {
	_, err := fmt.Sscanf(text, "%d-%d-%s", &s.Sequence, &s.Millis, &s.BaseID)
	return s, err == nil && s.String() == text && !strings.Contains(text, "/")
}

// Name names an entry.
type Name struct {
	Segment    Segment
	Sequence   uint64
	Generation uint64
	Millis     int64 // a Unix time that is not before any of the entry's data
}

// String returns the path of the entry in its journal.
func (n Name) String() string {
	return fmt.Sprintf("%s/%012d-%d-%d", n.Segment, n.Sequence, n.Generation, n.Millis)
}

// Time returns the time of the entry's data.
func (n Name) Time() time.Time { return time.UnixMilli(n.Millis).UTC() }

// IsBase reports whether the entry leads to the files of a checkpoint.
func (n Name) IsBase() bool { return n.Sequence == n.Segment.Sequence }

// ParseName is the inverse of Name.String.
func ParseName(text string) (n Name, ok bool) {
	n.Segment, ok = ParseSegment(path.Dir(text))
	_, err := fmt.Sscanf(path.Base(text), "%d-%d-%d", &n.Sequence, &n.Generation, &n.Millis)
	return n, ok && err == nil && n.String() == text
}

// Millis returns a time as names have it. It rounds up, so that no entry has data from after its time.
func Millis(t time.Time) int64 { return t.Add(time.Millisecond - time.Nanosecond).UnixMilli() }

// withoutStale sorts names by their sequence numbers, and drops the entries that have arrived after their writer had been
// replaced. It changes its argument.
func withoutStale(names []Name) []Name {
	slices.SortFunc(names, func(a, b Name) int {
		return cmp.Or(cmp.Compare(a.Sequence, b.Sequence), cmp.Compare(b.Generation, a.Generation), cmp.Compare(a.Millis, b.Millis))
	})
	var current []Name
	var last Name
	for _, name := range names {
		if len(current) == 0 || (name.Sequence > last.Sequence && name.Generation >= last.Generation) {
			current = append(current, name)
			last = name
		}
	}
	return current
}
