package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/internal/ids"
)

// RequestWindow is how long, from a request id's birth time, the state
// remembers what became of the request. It is measured by the times of log entries.
const RequestWindow = 10 * time.Minute

// requestTable is the table of requests as the snapshot codec sees it. Its rows
// are in a requestLog: every command adds one, they are never changed or
// watched, and they are removed by age.
type requestTable struct{}

var _ rows = requestTable{}

func (requestTable) tableName() string { return "requests" }

func (requestTable) place(first int) int { return first }

func (requestTable) newTrees() []tree { return nil }

func (requestTable) decode(data []byte) (proto.Message, error) {
	row := &commandpb.Request{}
	if err := proto.Unmarshal(data, row); err != nil {
		return nil, err
	}
	return row, nil
}

func (requestTable) every(tx *Tx) iter.Seq[proto.Message] { return tx.requests.every() }

func (requestTable) accepts(proto.Message) bool { return false }

// key says how requests are sorted in a snapshot.
func (requestTable) key(to []byte, row proto.Message) []byte {
	r := row.(*commandpb.Request)
	return key(to).instant(r.GetAt().AsTime()).str(r.GetRequestId()).str(r.GetTokenId())
}

func (requestTable) lookup(contents, proto.Message) proto.Message { return nil }

func (requestTable) replace(contents, proto.Message, proto.Message) {}

const (
	// requestSpan is the length of the period in which the requests of one generation were born.
	requestSpan = 10 * time.Second
	// A generation allocates memory in blocks. Its first block has firstBlock bytes, and each
	// further block twice as many, up to requestBlock.
	requestBlock = 64 << 10
	firstBlock   = 2 << 10
)

// requestLog remembers requests in generations by their time of birth, so that
// old requests can be dropped all at once. A stored request never changes, so a frozen
// copy of the log can share it. A busy cluster remembers millions of requests: they are kept
// encoded and without pointers, so that the garbage collector need not scan them.
type requestLog struct {
	mu          sync.RWMutex
	horizon     time.Time // requests that were born before this time are forgotten
	generations map[int64]*generation
}

// generation holds encoded rows, each behind its length, in blocks that never
// move.
type generation struct {
	blocks [][]byte
	byID   map[requestKey]requestPlace
}

// requestKey is the first half of a SHA-256 of token and id.
type requestKey [16]byte

type requestPlace struct{ block, offset uint32 }

func keyOf(token, id string) requestKey {
	sum := sha256.Sum256(key{}.str(token).str(id))
	return requestKey(sum[:len(requestKey{})])
}

func newRequestLog() *requestLog { return &requestLog{generations: map[int64]*generation{}} }

func generationOf(born time.Time) int64 { return born.UnixNano() / int64(requestSpan) }

// add remembers a request, which must be new.
func (l *requestLog) add(row *commandpb.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := generationOf(row.GetAt().AsTime())
	g := l.generations[at]
	if g == nil {
		g = &generation{byID: map[requestKey]requestPlace{}}
		l.generations[at] = g
	}
	size := proto.Size(row)
	need := binary.MaxVarintLen64 + size
	last := len(g.blocks) - 1
	blockSize := firstBlock
	if last >= 0 {
		blockSize = min(2*cap(g.blocks[last]), requestBlock)
	}
	if last < 0 || len(g.blocks[last])+need > cap(g.blocks[last]) {
		g.blocks = append(g.blocks, make([]byte, 0, max(blockSize, need)))
		last++
	}
	place := requestPlace{block: uint32(last), offset: uint32(len(g.blocks[last]))}
	g.byID[keyOf(row.GetTokenId(), row.GetRequestId())] = place
	block := binary.AppendUvarint(g.blocks[last], uint64(size))
	block, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(block, row)
	check("requests", err)
	g.blocks[last] = block
}

// rowAt decodes the row at the beginning of data, and returns the rest.
func rowAt(data []byte) (row *commandpb.Request, rest []byte) {
	size, n := binary.Uvarint(data)
	end := n + int(size)
	row = &commandpb.Request{}
	check("requests", proto.Unmarshal(data[n:end], row))
	return row, data[end:]
}

// find returns the request, or nil.
func (l *requestLog) find(token, id string) *commandpb.Request {
	born, err := ids.Time(id)
	if err != nil {
		return nil
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	g := l.generations[generationOf(born)]
	if g == nil || born.Before(l.horizon) {
		return nil
	}
	at, ok := g.byID[keyOf(token, id)]
	if !ok {
		return nil
	}
	row, _ := rowAt(g.blocks[at.block][at.offset:])
	return row
}

// forget drops the requests that were born before t.
func (l *requestLog) forget(t time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.horizon.Before(t) {
		return
	}
	l.horizon = t
	for at := range l.generations {
		if at < generationOf(t) {
			delete(l.generations, at)
		}
	}
}

// freeze returns a read-only copy of the log, which later changes do not affect.
func (l *requestLog) freeze() *requestLog {
	l.mu.RLock()
	defer l.mu.RUnlock()
	frozen := &requestLog{horizon: l.horizon, generations: make(map[int64]*generation, len(l.generations))}
	for at, g := range l.generations {
		frozen.generations[at] = &generation{blocks: slices.Clone(g.blocks)}
	}
	return frozen
}

// every yields the requests of a frozen log in the order of requestTable.key.
func (l *requestLog) every() iter.Seq[proto.Message] {
	return func(more func(proto.Message) bool) {
		for _, at := range slices.Sorted(maps.Keys(l.generations)) {
			var list []*commandpb.Request
			for _, rest := range l.generations[at].blocks {
				for len(rest) > 0 {
					var row *commandpb.Request
					row, rest = rowAt(rest)
					list = append(list, row)
				}
			}
			slices.SortFunc(list, func(a, b *commandpb.Request) int {
				return cmp.Or(a.GetAt().AsTime().Compare(b.GetAt().AsTime()),
					cmp.Compare(a.GetRequestId(), b.GetRequestId()), cmp.Compare(a.GetTokenId(), b.GetTokenId()))
			})
			for _, row := range list {
				if !row.GetAt().AsTime().Before(l.horizon) && !more(row) {
					return
				}
			}
		}
	}
}

// Request returns what became of a request of the token's holder.
func (tx *Tx) Request(tokenID, requestID string) *commandpb.Request {
	return tx.requests.find(tokenID, requestID)
}

// Remember keeps what became of a request that is not known yet. The row's
// birth time must be the time in its id. Abort does not undo Remember, so a command must
// call it last.
func (w *WriteTx) Remember(row *commandpb.Request) { w.requests.add(row) }

// ForgetRequests drops the requests whose ids were born before t.
func (w *WriteTx) ForgetRequests(t time.Time) { w.requests.forget(t) }
