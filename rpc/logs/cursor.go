package logs

import (
	"cmp"
	"container/heap"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/loghistorypb"
	"waypoint/api/logspb"
	"waypoint/errs"
	"waypoint/internal/logs"
)

const (
	// reasonNotKept is the reason of a gap in the history.
	reasonNotKept = "not in the history"
	// A cursor reads its share of mergeBytes at a time, within these bounds.
	minPage = 4 << 10
	maxPage = 512 << 10
)

// cursor is a position in the history of a sequence.
type cursor struct {
	sequence   *loghistorypb.Sequence
	spans      []*span // sorted by their first lines, once begin has been called
	trimmed    bool    // the history also has lines from before the requested time
	after      uint64  // seq of the last line that was read
	last       uint64  // seq of the last line to read
	unfinished uint32  // see loghistorypb.ReadResponse

	lines  []*logspb.Line // lines that were read but not sent yet
	time   int64          // the time of lines[0]; if lines is empty, a time no later than that of the next line
	gap    uint64         // how many lines are missing before lines[0]
	named  bool           // the caller has been told the app of this sequence
	opened bool           // merge has reached this cursor
}

// span is a range of consecutive lines that a node has: their seq is greater than after, and at most last.
type span struct {
	node        string
	after, last uint64
	unreadable  uint64 // the node has failed to read the lines up to this seq
}

func (c *cursor) add(nodeID string, e *loghistorypb.Extent) {
	for _, r := range e.GetRanges() {
		c.spans = append(c.spans, &span{node: nodeID, after: r.GetFirst() - 1, last: r.GetLast()})
		c.last = max(c.last, r.GetLast())
	}
	c.time = min(c.time, e.GetMinTime())
	c.trimmed = c.trimmed || e.GetTrimmed()
}

// begin moves the cursor past seen, the last line that the caller has. If seen is 0, it moves to the first of the
// last tail lines. A tail of 0 means all lines.
func (c *cursor) begin(seen uint64, tail uint32) {
	slices.SortFunc(c.spans, func(a, b *span) int { return cmp.Compare(a.after, b.after) })
	c.after = seen
	if len(c.spans) > 0 && (seen == 0 || c.trimmed) {
		c.after = max(seen, c.spans[0].after)
	}
	if seen == 0 && tail > 0 && c.last-c.after > uint64(tail) {
		c.after = c.last - uint64(tail)
	}
}

// source returns a span with the next line, preferably of this node. It skips the lines that no node has, and
// returns nil at the end.
func (c *cursor) source(self string, failed map[string]bool) *span {
	useless := func(s *span) bool { return s.last <= c.after || failed[s.node] }
	for c.after < c.last {
		for len(c.spans) > 0 && useless(c.spans[0]) {
			c.spans = c.spans[1:]
		}
		var found *span
		next := c.last
		for _, s := range c.spans {
			if s.after > c.after {
				next = min(next, s.after)
				break
			}
			switch {
			case useless(s):
			case s.unreadable > c.after:
				next = min(next, s.unreadable)
			case found == nil || s.node == self:
				found = s
			}
		}
		if found != nil {
			return found
		}
		c.gap += next - c.after
		c.after = next
	}
	return nil
}

// merge sends the lines of the cursors in the order of time. A cursor reads nothing until the other cursors have
// reached its time, so only the cursors of instances that ran at the same time hold lines together.
func (h *historyReader) merge(ctx context.Context, cursors []*cursor) error {
	if err := h.flush(); err != nil { // The caller gets a sign of life, because the first line may take a while.
		return err
	}
	order := cursorHeap(cursors)
	opened := 0
	heap.Init(&order)
	for len(order) > 0 {
		c := order[0]
		due := false
		if !c.opened {
			c.opened = true
			opened++
		}
		switch {
		case len(c.lines) > 0:
			h.take(c)
		case c.after < c.last:
			pageSize := min(max(mergeBytes/opened, minPage), maxPage)
			if err := h.fetch(ctx, c, pageSize); err != nil {
				return err
			}
			quiet := time.Since(h.sent)
			hasBatches := len(h.response.GetBatches()) > 0
			due = quiet > h.cfg.Heartbeat || (hasBatches && quiet > h.cfg.Hold)
		default:
			if c.gap > 0 {
				h.batch(c)
			}
			heap.Pop(&order)
			opened--
		}
		if len(c.lines) > 0 {
			c.time = c.lines[0].GetTime()
		}
		if len(order) > 0 {
			heap.Fix(&order, 0)
		}
		if due || h.size >= messageBytes {
			if err := h.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// fetch reads the next lines of a cursor, or learns that a node does not have them.
func (h *historyReader) fetch(ctx context.Context, c *cursor, size int) error {
	from := c.source(h.cfg.NodeID, h.failed)
	if from == nil {
		return nil
	}
	request := &loghistorypb.ReadRequest{
		Sequence:   c.sequence,
		After:      c.after,
		Last:       from.last,
		Since:      h.query.GetSince(),
		Text:       h.req.GetText(),
		IgnoreCase: h.req.GetIgnoreCase(),
		MaxBytes:   uint32(size),
		Unfinished: c.unfinished,
	}
	response, err := ask(ctx, h.cfg, from.node, request,
		loghistorypb.LogHistoryServer.Read, loghistorypb.LogHistoryClient.Read)
	switch {
	case err != nil || response.GetThrough() <= c.after:
		return h.fail(ctx, from.node, err)
	case response.GetMissing():
		from.unreadable = response.GetThrough()
		return nil
	}
	c.after = response.GetThrough()
	c.unfinished = response.GetUnfinished()
	c.time = response.GetTime()
	instance := h.req.GetInstanceId()
	c.lines = slices.DeleteFunc(response.GetLines(), func(l *logspb.Line) bool {
		if c.sequence.GetNode() != "" { // Only a sequence of requests has a node.
			return instance != "" && l.GetRequest().GetInstanceId() != instance
		}
		return len(h.req.GetSources()) > 0 && !wants(h.req, l.GetSource())
	})
	return nil
}

// take moves the first line of a cursor to the response.
func (h *historyReader) take(c *cursor) {
	b := h.batch(c)
	b.Lines = append(b.Lines, c.lines[0])
	h.size += logs.Cost(c.lines[0])
	c.lines = c.lines[1:]
	if len(c.lines) == 0 {
		c.lines = nil
	}
}

// batch returns the batch of the response that takes the next line of a cursor. It moves the cursor's gap into
// that batch.
func (h *historyReader) batch(c *cursor) *logspb.Batch {
	batches := h.response.GetBatches()
	if n := len(batches); n > 0 && batches[n-1].GetInstanceId() == c.sequence.GetId() && c.gap == 0 {
		return batches[n-1]
	}
	b := &logspb.Batch{InstanceId: c.sequence.GetId(), Node: c.sequence.GetNode()}
	if !c.named {
		b.App = c.sequence.GetApp()
		c.named = true
	}
	if c.gap > 0 {
		b.Gap = &logspb.Gap{Lines: c.gap, Reason: reasonNotKept}
		c.gap = 0
	}
	h.response.Batches = append(batches, b)
	h.size += len(b.GetInstanceId())
	return b
}

// ask calls a method of a node's history: local if the node is this node, and otherwise remote.
func ask[Request, Response any](ctx context.Context, cfg Config, nodeID string, req Request,
	local func(loghistorypb.LogHistoryServer, context.Context, Request) (*Response, error),
	remote func(loghistorypb.LogHistoryClient, context.Context, Request, ...grpc.CallOption) (*Response, error),
) (*Response, error) {
	ctx, cancel := context.WithTimeout(ctx, historyWait)
	defer cancel()
	if nodeID == cfg.NodeID {
		return local(cfg.History, ctx, req)
	}
	conn, err := cfg.Peer(nodeID)
	if err != nil {
		return nil, err
	}
	response, err := remote(loghistorypb.NewLogHistoryClient(conn), ctx, req)
	return response, errs.FromStatus(err)
}

// cursorHeap orders cursors by time, then by ID.
type cursorHeap []*cursor

func (h cursorHeap) Len() int { return len(h) }

func (h cursorHeap) Less(i, j int) bool {
	if a, b := h[i].time, h[j].time; a != b {
		return a < b
	}
	return h[i].sequence.GetId() < h[j].sequence.GetId()
}

func (h cursorHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

func (h *cursorHeap) Push(x any) { *h = append(*h, x.(*cursor)) }

func (h *cursorHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
