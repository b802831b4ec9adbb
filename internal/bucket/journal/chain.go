package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"waypoint/api/journalpb"
	"waypoint/internal/bucket"
)

// readAhead is how many entries are checked at a time. Most are small, so the store's latency decides.
const readAhead = 8

// Segments lists the segments, oldest first.
func (j Journal) Segments(ctx context.Context) (segments []Segment, _ error) {
	folders, err := j.Client.Folders(ctx, j.dir())
	for _, folder := range folders {
		if segment, ok := ParseSegment(folder); ok {
			segments = append(segments, segment)
		}
	}
	return segments, err
}

// list returns the names of the entries from a segment on. They reach beyond a time, unless the journal ends before it.
// It notes all objects of their segments in j.listed.
func (j *Journal) list(ctx context.Context, from Segment, until time.Time) ([]Name, error) {
	segments, err := j.Segments(ctx)
	if err != nil {
		return nil, err
	}
	segments = slices.DeleteFunc(segments, func(s Segment) bool { return s.Sequence < from.Sequence })
	// A base can be a little older than the entries just before it.
	if last := slices.IndexFunc(segments, func(s Segment) bool { return s.Time().After(until.Add(time.Minute)) }); last >= 0 {
		segments = segments[:last+1]
	}
	objects := make([][]bucket.Object, len(segments))
	failures := j.Downloads.each(ctx, len(segments), func(i int) error {
		for object, err := range j.Client.List(ctx, path.Join(j.dir(), segments[i].String())) {
			if err != nil {
				return err
			}
			objects[i] = append(objects[i], object)
		}
		return nil
	})
	if err := cmp.Or(failures...); err != nil {
		return nil, err
	}
	var names []Name
	j.listed = map[string]bucket.Object{}
	for _, object := range slices.Concat(objects...) {
		inJournal := strings.TrimPrefix(object.Name, j.dir()+"/")
		j.listed[inJournal] = object
		if name, ok := ParseName(inJournal); ok {
			names = append(names, name)
		}
	}
	return withoutStale(names), nil
}

// Forever is a time after all entries.
func Forever() time.Time { return time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC) }

// Last returns the newest entry from a segment on, or a zero one. If that entry is damaged, the result has only its name.
func (j Journal) Last(ctx context.Context, from Segment) (Entry, error) {
	names, err := j.list(ctx, from, Forever())
	if err != nil || len(names) == 0 {
		return Entry{}, err
	}
	last := names[len(names)-1]
	e, err := j.Read(ctx, last, nil)
	if IsFault(err) {
		return Entry{Name: last}, nil
	}
	return e, err
}

// Chain is a series of sound entries, each of which follows the one before it.
type Chain struct {
	// Entries begins with that of the base, unless it is empty. That one has only its name.
	Entries []Entry
	// Fault names the missing or damaged entry at which the series ends, or is nil.
	Fault error
	// IsCut is true if the series ends because the next entry begins another chain.
	IsCut bool
	// Gap says why the series may lack changes from before the time that was asked for, or is "".
	Gap string
}

// Follow reads and checks the entries from a base up to a time.
func (j Journal) Follow(ctx context.Context, base Segment, until time.Time) (Chain, error) {
	names, err := j.list(ctx, base, until)
	if err != nil {
		return Chain{}, err
	}
	names, gap := j.untilGap(base, names)
	chain := Chain{Fault: gap}
	var following Name
	if late := slices.IndexFunc(names, func(n Name) bool { return n.Time().After(until) }); late >= 0 {
		following = names[late]
		names = names[:late]
		chain.Fault = nil
	}
	for batch := range slices.Chunk(names, readAhead) {
		entries, failures := j.readAll(ctx, batch, base)
		for i, e := range entries {
			if failures[i] != nil && !IsFault(failures[i]) {
				return Chain{}, failures[i]
			}
			if !chain.add(j, e, failures[i]) {
				return chain, nil
			}
		}
	}
	if following != (Name{}) {
		e, err := j.readHeader(ctx, following) // Its damage would not concern the time that was asked for.
		chain.IsCut = err == nil && e.GetParent() == ""
		if err == nil && e.GetGapSince().AsTime().Before(until) {
			chain.Gap = e.GetGap()
		}
	}
	return chain, nil
}

// add appends an entry that was read with some failure or none, unless the chain ends there.
func (c *Chain) add(j Journal, e Entry, failure error) bool {
	switch {
	case failure != nil:
		c.Fault = failure
	case len(c.Entries) == 0 || e.GetParent() == c.Entries[len(c.Entries)-1].Name.String():
		c.Entries = append(c.Entries, e)
		return true
	case e.GetParent() == "":
		c.Fault = nil
		c.IsCut = true
	default:
		c.Fault = fault("the object " + path.Join(j.dir(), e.GetParent()) + " is missing")
	}
	return false
}

// untilGap returns the names from a base up to the first missing sequence number, and the fault if there is one.
func (j Journal) untilGap(base Segment, names []Name) ([]Name, error) {
	missing := func(in Segment, sequence uint64) error {
		return fault(fmt.Sprintf("the object %s/%s/%012d-* is missing", j.dir(), in, sequence))
	}
	if len(names) == 0 || names[0].Segment != base || !names[0].IsBase() {
		return nil, missing(base, base.Sequence)
	}
	for i, name := range names {
		wanted := base.Sequence + uint64(i)
		if name.Sequence == wanted {
			continue
		}
		in := names[i-1].Segment
		if name.Segment.Sequence <= wanted {
			in = name.Segment
		}
		return names[:i], missing(in, wanted)
	}
	return names, nil
}

// readHeader is like Read, but does not download the streams of a large entry. The result may then be forged, so it is
// only for display.
func (j Journal) readHeader(ctx context.Context, name Name) (Entry, error) {
	if j.listed[name.String()].Size <= smallObject {
		return j.Read(ctx, name, nil)
	}
	enough := errors.New("the header has been read")
	e, err := j.Read(ctx, name, func(*journalpb.Volume, io.Reader) error { return enough })
	if errors.Is(err, enough) {
		return e, nil
	}
	return e, err
}

func (j Journal) readAll(ctx context.Context, names []Name, base Segment) ([]Entry, []error) {
	entries := make([]Entry, len(names))
	failures := j.Downloads.each(ctx, len(names), func(i int) (err error) {
		if names[i].Sequence == base.Sequence { // The backup has its changes, and no restore applies them.
			entries[i] = Entry{Name: names[i], Entry: &journalpb.Entry{}}
			return nil
		}
		entries[i], err = j.Read(ctx, names[i], nil)
		return err
	})
	return entries, failures
}

// Replay passes the streams of a volume from a base up to an entry to receive, in their order. After each it calls
// verified. Until then, the stream may be damaged or forged. The streams from before the volume's join are left out.
func (j Journal) Replay(
	ctx context.Context, base Segment, last Name, volume *journalpb.Join, receive io.Writer, verified func() error,
) error {
	names, err := j.list(ctx, base, last.Time())
	if err != nil {
		return err
	}
	names, gap := j.untilGap(base, names)
	end := slices.Index(names, last)
	if end < 0 && gap != nil {
		return gap
	}
	if end < 0 {
		return j.fault(last, "is missing")
	}
	var ahead [][]byte // the contents of the next entries, if they are small
	for i := 1; i <= end; i++ {
		if len(ahead) == 0 {
			ahead = make([][]byte, min(readAhead, end+1-i))
			j.Downloads.each(ctx, len(ahead), func(k int) (err error) { // After a failure, read tries again.
				ahead[k], err = j.fetchSmall(ctx, names[i+k])
				return err
			})
		}
		content := ahead[0]
		ahead = ahead[1:]
		hasStream := false
		e, err := j.read(ctx, names[i], content, func(v *journalpb.Volume, stream io.Reader) error {
			if v.GetId() != volume.GetId() || names[i].Sequence < volume.GetSequence() {
				return nil
			}
			hasStream = true
			_, err := io.Copy(receive, stream)
			return err
		})
		if err == nil && e.GetParent() != names[i-1].String() {
			err = j.fault(names[i], "does not follow the one before it")
		}
		if err == nil && hasStream {
			err = verified()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Delete deletes a segment.
func (j Journal) Delete(ctx context.Context, segment Segment) error {
	for object, err := range j.Client.List(ctx, path.Join(j.dir(), segment.String())) {
		if err == nil {
			err = j.Client.Delete(ctx, object.Name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// All returns the journals in one of the cluster's folders, also those of destroyed workspaces.
func All(ctx context.Context, client *bucket.Client, folder string) (all []Journal, _ error) {
	projects, err := client.Folders(ctx, root(folder))
	if err != nil {
		return nil, err
	}
	for _, project := range projects {
		workspaces, err := client.Folders(ctx, path.Join(root(folder), project))
		if err != nil {
			return nil, err
		}
		for _, workspace := range workspaces {
			all = append(all, Journal{Client: client, Folder: folder, Project: project, Workspace: workspace})
		}
	}
	return all, nil
}
