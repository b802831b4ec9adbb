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

// read runs fn with one of the slots for reading, and again if it has missed a file. Its last attempt has to do without.
func (s *Store) read(ctx context.Context, fn func(last bool) error) (err error) {
	select {
	case s.reading <- struct{}{}:
		defer func() { <-s.reading }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	for attempt := 1; ; attempt++ {
		if err = fn(attempt == attempts); !errors.Is(err, fs.ErrNotExist) || attempt == attempts {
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
func (s *Store) List(ctx context.Context, req *loghistorypb.ListRequest) (response *loghistorypb.ListResponse, err error) {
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

func list(ctx context.Context, segments []*segment, req *loghistorypb.ListRequest, lastAttempt bool) (*loghistorypb.ListResponse, error) {
	response := &loghistorypb.ListResponse{}
	bySequence := map[string][]series{}
	var recent []string // sequences with lines since the time, newest first
	listed, blocks := map[string]bool{}, 0
	for _, g := range segments {
		if response.Incomplete = blocks > maxBlocks || len(recent) > maxSequences; response.GetIncomplete() {
			break
		}
		all, err := g.series("")
		if ctx.Err() != nil || errors.Is(err, fs.ErrNotExist) && !lastAttempt {
			return nil, cmp.Or(context.Cause(ctx), err)
		}
		for _, s := range all {
			blocks += len(s.places)
			if id, of := s.sequence.GetId(), s.sequence.GetDeploymentId(); cmp.Or(req.GetDeploymentId(), of) == of {
				bySequence[id] = append(bySequence[id], s)
				if !listed[id] && slices.ContainsFunc(s.places, func(p place) bool { return p.maxTime >= req.GetSince() }) {
					listed[id], recent = true, append(recent, id)
				}
			}
		}
	}
	ranges := 0
	for i, id := range recent {
		e := extent(bySequence[id], req.GetSince())
		if ranges += len(e.GetRanges()); ranges > maxRanges || i == maxSequences {
			response.Incomplete = true
			break
		}
		response.Extents = append(response.Extents, e)
	}
	return response, nil
}

// extent describes the blocks of a sequence, from the first one on that has a line since the time.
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
		req: req, search: logs.NewSearch(req.GetText(), req.GetIgnoreCase()), scanner: block.Scanner{Codec: s.cfg.Codec},
		out: &loghistorypb.ReadResponse{Through: req.GetAfter(), Unfinished: req.GetUnfinished()},
	}
	of := folderOf(req.GetSequence())
	err := s.read(ctx, func(last bool) error {
		r.lastAttempt = last
		blocks, err := r.next(s.find(func(f folder) bool { return f == of }))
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
	file        *os.File // of the last block

	size, scanned, loaded int
}

// next returns the blocks with the lines that come next.
func (r *reader) next(segments []*segment) ([]located, error) {
	var list []series
	for _, g := range segments {
		found, err := g.series(r.req.GetSequence().GetId())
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
			r.scanned, r.loaded = r.scanned+size, r.loaded+1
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

func (r *reader) full() bool {
	return r.out.GetThrough() >= r.req.GetLast() || r.size > int(r.req.GetMaxBytes()) || r.scanned >= maxScanned || r.loaded >= maxLoaded
}

// open begins to scan a block.
func (r *reader) open(p located) (err error) {
	if path := p.segment.path(); r.file == nil || r.file.Name() != path {
		r.closeFile()
		if r.file, err = os.Open(path); err != nil {
			return err
		}
	}
	b, err := block.Read(r.file, &loghistorypb.Header{First: p.first, Compressed: p.compressed, Size: p.size, Crc: p.crc}, p.offset)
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
	found := r.search.MayMatchAny(s.Texts())
	if !found && !p.partial && out.GetUnfinished() == 0 {
		out.Through, out.Time = min(p.last, r.req.GetLast()), p.maxTime
		return
	}
	for !r.full() && s.Next() {
		if s.Seq <= out.GetThrough() {
			continue
		}
		source := uint32(1) << (uint32(s.Source) % 32)
		if s.Time >= r.req.GetSince() && (s.Partial || out.GetUnfinished()&source != 0 || found && r.search.Matches(s.Text)) {
			line := s.Line()
			out.Lines, r.size = append(out.Lines, line), r.size+logs.Cost(line)
		}
		if out.Unfinished &^= source; s.Partial {
			out.Unfinished |= source
		}
		out.Through, out.Time = s.Seq, s.Time
	}
}
