package history

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"

	"waypoint/api/loghistorypb"
	"waypoint/internal/logs"
	"waypoint/internal/logs/block"
)

// Limits of one call.
const (
	maxSequences = 20_000
	maxRanges    = 200_000
	maxBlocks    = 1_000_000
	maxScanned   = 16 << 20 // bytes of text
	maxLoaded    = 4096     // blocks
	maxAhead     = 8        // segments
	// attempts bounds how often a call begins again because a segment was sealed under it.
	attempts = 3
)

// read runs fn while it holds one of the slots for reading, and runs it again if a file that it needed was gone. On
// the last attempt, fn must skip such files.
func (s *Store) read(ctx context.Context, fn func(last bool) error) (err error) {
	select {
	case s.reading <- struct{}{}:
		defer func() { <-s.reading }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	for attempt := 1; ; attempt++ {
		last := attempt == attempts
		err = fn(last)
		if !errors.Is(err, fs.ErrNotExist) || last {
			return err
		}
	}
}

// find returns the segments of some folders, newest first.
func (s *Store) find(wanted func(folder) bool) (list []*segment) {
	s.mu.Lock()
	for f, segments := range s.segments {
		if wanted(f) {
			list = append(list, segments...)
		}
	}
	s.mu.Unlock()
	slices.Reverse(list)
	slices.SortStableFunc(list, func(a, b *segment) int { return cmp.Compare(b.begun, a.begun) })
	return list
}

// List says which lines of an app or project the store has.
func (s *Store) List(
	ctx context.Context, req *loghistorypb.ListRequest,
) (response *loghistorypb.ListResponse, err error) {
	ref := req.GetApp()
	wanted := func(f folder) bool {
		return f.Project == Project{ref.GetProject(), req.GetProjectCreated()} &&
			cmp.Or(ref.GetApp(), f.app) == f.app && cmp.Or(ref.GetWorkspace(), f.workspace) == f.workspace
	}
	err = s.read(ctx, func(last bool) (err error) {
		response, err = list(ctx, s.find(wanted), req, last)
		return err
	})
	return response, err
}

func list(
	ctx context.Context, segments []*segment, req *loghistorypb.ListRequest, lastAttempt bool,
) (*loghistorypb.ListResponse, error) {
	response := &loghistorypb.ListResponse{}
	bySequence := map[string][]series{}
	var recent []string // IDs of the sequences with lines since the requested time, newest first
	listed := map[string]bool{}
	blocks := 0
	isRecent := func(p place) bool { return p.maxTime >= req.GetSince() }
	for _, seg := range segments {
		if blocks > maxBlocks || len(recent) > maxSequences {
			response.Incomplete = true
			break
		}
		all, err := seg.series("")
		if ctx.Err() != nil || errors.Is(err, fs.ErrNotExist) && !lastAttempt {
			return nil, cmp.Or(context.Cause(ctx), err)
		}
		for _, s := range all {
			blocks += len(s.places)
			if wanted := req.GetDeploymentId(); wanted != "" && wanted != s.sequence.GetDeploymentId() {
				continue
			}
			id := s.sequence.GetId()
			bySequence[id] = append(bySequence[id], s)
			if !listed[id] && slices.ContainsFunc(s.places, isRecent) {
				listed[id] = true
				recent = append(recent, id)
			}
		}
	}
	ranges := 0
	for i, id := range recent {
		e := extent(bySequence[id], req.GetSince())
		ranges += len(e.GetRanges())
		if ranges > maxRanges || i == maxSequences {
			response.Incomplete = true
			break
		}
		response.Extents = append(response.Extents, e)
	}
	return response, nil
}

// extent describes the blocks of a sequence, beginning with the first block that has a line at or after the time since.
func extent(list []series, since int64) *loghistorypb.Extent {
	e := &loghistorypb.Extent{Sequence: list[0].sequence}
	var last *loghistorypb.Range
	for _, p := range inOrder(list) {
		switch {
		case last == nil && p.maxTime < since:
			e.Trimmed = true
		case last != nil && p.first-1 <= last.GetLast():
			last.Last = max(last.GetLast(), p.last)
		default:
			if last == nil {
				e.MinTime = p.minTime
			}
			last = &loghistorypb.Range{First: p.first, Last: p.last}
			e.Ranges = append(e.Ranges, last)
		}
	}
	return e
}

// located is a block and its segment.
type located struct {
	*place
	segment *segment
}

// inOrder returns the blocks by their first lines. They overlap where an instance has sent lines to several nodes.
func inOrder(list []series) (blocks []located) {
	slices.SortFunc(list, func(a, b series) int { return cmp.Compare(a.first, b.first) })
	for _, s := range list {
		for i := range s.places {
			blocks = append(blocks, located{&s.places[i], s.segment})
		}
	}
	slices.SortFunc(blocks, func(a, b located) int { return cmp.Compare(a.first, b.first) })
	return blocks
}

// Read returns the next lines of a sequence that the request selects. It examines a bounded number of them, and
// at least one unless it says that some are missing.
func (s *Store) Read(ctx context.Context, req *loghistorypb.ReadRequest) (*loghistorypb.ReadResponse, error) {
	r := &reader{
		req:     req,
		search:  logs.NewSearch(req.GetText(), req.GetIgnoreCase()),
		scanner: block.Scanner{Codec: s.cfg.Codec},
		out:     &loghistorypb.ReadResponse{Through: req.GetAfter(), Unfinished: req.GetUnfinished()},
	}
	wanted := folderOf(req.GetSequence())
	err := s.read(ctx, func(last bool) error {
		r.lastAttempt = last
		blocks, err := r.next(s.find(func(f folder) bool { return f == wanted }))
		if err != nil {
			return err
		}
		return r.read(blocks)
	})
	return r.out, err
}

// reader answers one ReadRequest.
type reader struct {
	req         *loghistorypb.ReadRequest
	search      logs.Search
	out         *loghistorypb.ReadResponse
	scanner     block.Scanner
	lastAttempt bool
	file        *os.File // the file from which the last block was read

	size    int // bytes of the selected lines
	scanned int // bytes of text in the blocks that were loaded
	loaded  int // blocks
}

// next returns the blocks with the lines that come next.
func (r *reader) next(segments []*segment) ([]located, error) {
	var list []series
	for _, seg := range segments {
		found, err := seg.series(r.req.GetSequence().GetId())
		if errors.Is(err, fs.ErrNotExist) && !r.lastAttempt {
			return nil, err
		}
		if len(found) > 0 && found[0].last > r.out.GetThrough() {
			list = append(list, found[0])
		}
	}
	slices.SortFunc(list, func(a, b series) int { return cmp.Compare(a.first, b.first) })
	if i := slices.IndexFunc(list, func(s series) bool { return s.first-1 > r.out.GetThrough() }); i >= 0 {
		list = list[:min(len(list), i+maxAhead)]
	}
	return inOrder(list), nil
}

func (r *reader) read(blocks []located) error {
	defer r.closeFile()
	missing := r.req.GetLast()
	for _, p := range blocks {
		if p.last <= r.out.GetThrough() {
			continue
		}
		if p.first-1 > r.out.GetThrough() {
			missing = min(missing, p.first-1)
			break
		}
		switch err := r.open(p); {
		case err == nil:
			size := len(r.scanner.Texts())
			r.scan(p)
			r.scanned += size
			r.loaded++
		case errors.Is(err, fs.ErrNotExist) && !r.lastAttempt:
			return err
		}
		if r.out.GetThrough() > r.req.GetAfter() && r.full() {
			break
		}
	}
	if r.out.GetThrough() == r.req.GetAfter() {
		r.out.Through, r.out.Missing = missing, true
	}
	return nil
}

// full reports whether the response is complete or has reached a limit.
func (r *reader) full() bool {
	complete := r.out.GetThrough() >= r.req.GetLast()
	return complete || r.size > int(r.req.GetMaxBytes()) || r.scanned >= maxScanned || r.loaded >= maxLoaded
}

// open begins to scan a block.
func (r *reader) open(p located) (err error) {
	if path := p.segment.path(); r.file == nil || r.file.Name() != path {
		r.closeFile()
		if r.file, err = os.Open(path); err != nil {
			return err
		}
	}
	header := &loghistorypb.Header{First: p.first, Compressed: p.compressed, Size: p.size, Crc: p.crc}
	b, err := block.Read(r.file, header, p.offset)
	if err != nil {
		return err
	}
	return r.scanner.Open(b)
}

func (r *reader) closeFile() {
	if r.file != nil {
		_ = r.file.Close() // it was only read
		r.file = nil
	}
}

// scan selects lines of the open block. All parts of a long line are selected, since the text may span them.
func (r *reader) scan(p located) {
	s, out := &r.scanner, r.out
	mayMatch := r.search.MayMatchAny(s.Texts())
	if !mayMatch && !p.partial && out.GetUnfinished() == 0 {
		out.Through = min(p.last, r.req.GetLast())
		out.Time = p.maxTime
		return
	}
	for !r.full() && s.Next() {
		if s.Seq <= out.GetThrough() {
			continue
		}
		// Unfinished has a bit for each source whose last line was partial.
		source := uint32(1) << (uint32(s.Source) % 32)
		inLongLine := s.Partial || out.GetUnfinished()&source != 0
		if s.Time >= r.req.GetSince() && (inLongLine || mayMatch && r.search.Matches(s.Text)) {
			line := s.Line()
			out.Lines = append(out.Lines, line)
			r.size += logs.Cost(line)
		}
		out.Unfinished &^= source
		if s.Partial {
			out.Unfinished |= source
		}
		out.Through, out.Time = s.Seq, s.Time
	}
}
