package journal

import (
	"cmp"
	"context"
	"io"
	"iter"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/journalpb"
	"waypoint/internal/task"
)

const (
	indexSuffix = ".index"
	// shortUpload is how long an index or a list of paths may take. The journal must go on without them.
	shortUpload = 5 * time.Second
	// An index is written when the entries that none has reach this number, or these bytes. Readers download those entries.
	maxUnindexed      = 120
	maxUnindexedBytes = 16 << 20
)

// indexName is the path of an index in its journal.
type indexName string

func (n indexName) String() string { return string(n) }

// Indexer writes the entries of one journal, and their indexes. The zero value is ready for use.
type Indexer struct {
	pending *journalpb.Entry // nil if all entries have an index
	last    Name
	bytes   uint64
}

// Write is like Journal.Write. It also returns how many objects it has stored.
func (x *Indexer) Write(
	ctx context.Context, j Journal, e Entry, stream func(*journalpb.Volume, io.Writer) error,
) (objects, bytes uint64, err error) {
	var changes []*journalpb.Changes
	bytes, err = j.Write(ctx, e, func(v *journalpb.Volume, w io.Writer) error {
		copied, copying := io.Pipe()
		var reading task.WaitGroup
		reading.Go(func() {
			defer func() { _, _ = io.Copy(io.Discard, copied) }()
			changes = append(changes, changesOf(v, copied))
		})
		err := stream(v, io.MultiWriter(w, copying))
		copying.Close()
		reading.Wait()
		return err
	})
	if err != nil {
		return 0, 0, err
	}
	objects = 1
	summary := newSummary(e, changes)
	if isShortened(summary) {
		objects += j.writePaths(ctx, e, changes)
	}
	if e.Name.Segment != x.last.Segment {
		objects += x.flush(ctx, j)
	}
	x.pending = &journalpb.Entry{Summaries: append(x.pending.GetSummaries(), summary)}
	x.last = e.Name
	x.bytes += bytes
	if len(x.pending.GetSummaries()) >= maxUnindexed || x.bytes >= maxUnindexedBytes || proto.Size(x.pending) > maxHeader/2 {
		objects += x.flush(ctx, j)
	}
	return objects, bytes, nil
}

// flush makes one short attempt to write an index, unless the entries are as quickly read. It returns 1 if it has succeeded.
func (x *Indexer) flush(ctx context.Context, j Journal) uint64 {
	defer func() { *x = Indexer{} }()
	if len(x.pending.GetSummaries()) <= 2 && x.bytes <= smallObject {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, shortUpload)
	defer cancel()
	if _, err := j.write(ctx, indexName(x.last.String()+indexSuffix), x.pending, nil); err != nil {
		return 0
	}
	return 1
}

// newSummary returns the summary of an entry with all of these changes.
func newSummary(e Entry, changes []*journalpb.Changes) *journalpb.Summary {
	summary := &journalpb.Summary{Entry: e.Name.String(), Parent: e.GetParent(), Gap: e.GetGap(), GapSince: e.GetGapSince()}
	for _, all := range changes {
		listed := proto.CloneOf(all)
		shortenChanges(listed)
		summary.Volumes = append(summary.Volumes, listed)
	}
	return summary
}

func isShortened(s *journalpb.Summary) bool {
	return slices.ContainsFunc(s.GetVolumes(), func(c *journalpb.Changes) bool { return len(c.GetMoreBelow()) > 0 })
}

// changesOf lists what it can read of a stream. Whether that is sound, its entry's signature and its replay decide.
func changesOf(v *journalpb.Volume, stream io.Reader) *journalpb.Changes {
	changes, _ := readChanges(stream)
	changes.Volume = v.GetName()
	return changes
}

// Step is the summary of an entry. The summary is nil if the entry is damaged.
type Step struct {
	Name Name
	*journalpb.Summary
	// Previous is the entry before it in the bucket. It is zero for the first one.
	Previous Name

	journal Journal // knows which objects the entry's segment has
}

// Steps yields the entries from a segment up to a time, newest first. It ends after an error, which may be ErrBudget.
func (j Journal) Steps(ctx context.Context, from Segment, until time.Time) iter.Seq2[Step, error] {
	return func(yield func(Step, error) bool) {
		names, err := j.list(ctx, from, until)
		if err != nil {
			yield(Step{}, err)
			return
		}
		names = slices.DeleteFunc(names, func(n Name) bool { return n.Time().After(until) })
		for end := len(names); end > 0; {
			start := batchBefore(names[:end])
			summaries, unread, err := j.summaries(ctx, names[start:end])
			if err != nil {
				yield(Step{}, err)
				return
			}
			for ; end > start; end-- {
				if names[end-1] == unread {
					yield(Step{}, ErrBudget)
					return
				}
				step := Step{Name: names[end-1], Summary: summaries[names[end-1].String()], journal: j}
				if end > 1 {
					step.Previous = names[end-2]
				}
				if !yield(step, nil) {
					return
				}
			}
		}
	}
}

// batchBefore returns where the last few segments of some entries begin.
func batchBefore(names []Name) (start int) {
	segments := 0
	for start = len(names) - 1; start > 0; start-- {
		if names[start].Segment != names[start-1].Segment {
			segments++
		}
		if segments == readAhead {
			break
		}
	}
	return start
}

// summaries returns those of some listed entries, by their names. It leaves out the damaged ones. Unless unread is zero, the
// budget has not sufficed for that entry, and the earlier ones may be left out too.
func (j Journal) summaries(ctx context.Context, names []Name) (_ map[string]*journalpb.Summary, unread Name, _ error) {
	var mu sync.Mutex
	found := map[string]*journalpb.Summary{}
	add := func(err error, summaries ...*journalpb.Summary) error {
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			for _, s := range summaries {
				found[s.GetEntry()] = s
			}
		}
		if IsFault(err) {
			return nil
		}
		return err
	}
	indexed := slices.DeleteFunc(slices.Clone(names), func(n Name) bool { return j.listed[n.String()+indexSuffix].Name == "" })
	failures := j.Downloads.each(ctx, len(indexed), func(i int) error {
		index, err := j.read(ctx, indexName(indexed[i].String()+indexSuffix), nil, nil)
		return add(err, index.GetSummaries()...)
	})
	others := slices.DeleteFunc(slices.Clone(names), func(n Name) bool { return found[n.String()] != nil })
	for i, name := range slices.Backward(others) {
		if !j.hasPaths(name) && !j.Budget.spend(j.listed[name.String()].Size) {
			others, unread = others[i+1:], name
			break
		}
	}
	for batch := range slices.Chunk(others, readAhead) {
		if cmp.Or(failures...) != nil {
			break
		}
		failures = j.Downloads.each(ctx, len(batch), func(i int) error {
			e, changes, err := j.readPaths(ctx, batch[i])
			if IsFault(err) {
				e, changes, err = j.readChangesOfEntry(ctx, batch[i])
			}
			summary := newSummary(e, nil)
			summary.Volumes = changes // All of them, so that ChangeAt need not download anything again.
			return add(err, summary)
		})
	}
	return found, unread, cmp.Or(failures...)
}
