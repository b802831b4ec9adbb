package state

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
)

// Restore replaces the state by a snapshot. It reads and checks all of it
// first: if it returns an error, which wraps ErrSnapshot unless reading itself
// failed, nothing has changed. Everything that was watched is woken, so that
// readers turn to the new state.
func (s *Store) Restore(r io.Reader) error {
	loaded, err := s.tables.load(r, (*loader).put)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	restored := (&Tx{tables: s.tables, contents: loaded.contents}).Meta()

	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.replaced
	s.contents = loaded.contents
	s.requests = loaded.requests
	s.replaced = make(chan struct{})
	s.advance(restored)
	close(old)
	return nil
}

// VerifySnapshot returns the error that Restore would return. It reads all of the snapshot,
// but only has a few rows in memory at a time.
func VerifySnapshot(r io.Reader) error {
	if _, err := newTables().load(r, nil); err != nil {
		return fmt.Errorf("verify snapshot: %w", err)
	}
	return nil
}

// putter adds a batch of rows to the state that is being loaded. An error ends the loading.
type putter func(*loader, rowBatch) error

// load reads and checks a whole snapshot. Without put, it keeps nothing.
func (t *tables) load(r io.Reader, put putter) (*loader, error) {
	in := &verifier{r: r, sum: sha256.New()}
	if err := in.head(); err != nil {
		return nil, err
	}
	loaded, err := t.parse(in, put)
	if in.failed != nil {
		return nil, in.failed
	}
	// Damaged data can cause any error: report a wrong checksum first.
	if sumErr := in.verify(); sumErr != nil {
		return nil, sumErr
	}
	return loaded, err
}

func (t *tables) parse(in *verifier, put putter) (*loader, error) {
	packed, err := zstd.NewReader(in,
		zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(32<<20))
	if err != nil {
		return nil, fmt.Errorf("open zstd: %w", err)
	}
	defer packed.Close()
	l := &loader{tables: t, contents: t.newContents().edit(), requests: newRequestLog(), in: bufio.NewReader(packed)}
	if err := l.load(put); err != nil {
		return nil, err
	}
	return l, nil
}

// loader fills a new state from frames. Rows are read and decoded by one
// goroutine and put into the tables by another.
type loader struct {
	tables    *tables
	contents  contents
	requests  *requestLog
	in        *bufio.Reader
	next      int // position in tables.inOrder of the next table
	counts    []*commandpb.TableRows
	size      int64  // total size of the rows so far, without requests, in bytes
	lastKey   []byte // key of the previous row of the current table
	keyBuffer []byte // reused for the key of the next row

	content bytes.Buffer // content of the frame that was read last

	batch   rowBatch // rows that are read, but not yet sent to batches
	batches chan rowBatch
	stopped atomic.Bool // set when a putter has failed, so that the rest need not be read
}

// rowBatch holds rows of one table.
type rowBatch struct {
	table rows
	rows  []proto.Message
}

const (
	batchRows        = 256 // rows in a full batch
	maxQueuedBatches = 8
)

// load reads all frames in another goroutine, and passes their rows to put.
func (l *loader) load(put putter) error {
	l.batches = make(chan rowBatch, maxQueuedBatches)
	var reading sync.WaitGroup
	var err, putErr error
	reading.Go(func() {
		defer close(l.batches)
		err = l.readAll()
	})
	for batch := range l.batches {
		if put == nil || putErr != nil {
			continue
		}
		putErr = put(l, batch)
		if putErr != nil {
			l.stopped.Store(true)
		}
	}
	reading.Wait()
	l.contents = l.contents.commit()
	l.contents.size = l.size
	return cmp.Or(putErr, err)
}

// put is the putter that keeps all rows.
func (l *loader) put(batch rowBatch) error {
	for _, row := range batch.rows {
		if request, ok := row.(*commandpb.Request); ok {
			l.requests.add(request)
		} else {
			batch.table.replace(l.contents, nil, row)
		}
	}
	return nil
}

// flush sends the rows read so far.
func (l *loader) flush() {
	if len(l.batch.rows) > 0 {
		l.batches <- l.batch
		l.batch.rows = make([]proto.Message, 0, batchRows)
	}
}

// readAll reads all frames.
func (l *loader) readAll() error {
	for !l.stopped.Load() {
		kind, content, err := l.frame()
		if err != nil {
			return err
		}
		switch kind {
		case frameTable:
			err = l.table(string(content))
		case frameRow:
			err = l.row(content)
		case frameEnd:
			l.flush()
			return l.end(content)
		default:
			err = damaged("it has a frame of unknown kind %d", kind)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// frame reads a frame. Its content is valid until the next frame is read.
func (l *loader) frame() (kind byte, content []byte, err error) {
	kind, err = l.in.ReadByte()
	if err != nil {
		return 0, nil, damaged("read frame: %w", err)
	}
	size, err := binary.ReadUvarint(l.in)
	if err != nil {
		return 0, nil, damaged("read frame length: %w", err)
	}
	if size > maxFrame {
		return 0, nil, damaged("a frame claims %d bytes", size)
	}
	// The buffer grows with the data that arrives, because the size may be damaged.
	l.content.Reset()
	if _, err := io.CopyN(&l.content, l.in, int64(size)); err != nil {
		return 0, nil, damaged("read frame content: %w", err)
	}
	return kind, l.content.Bytes(), nil
}

func (l *loader) table(name string) error {
	all := l.tables.inOrder()
	for l.next >= requiredTables && l.next < len(all) && all[l.next].tableName() != name {
		l.next++
	}
	if l.next >= len(all) || all[l.next].tableName() != name {
		return damaged("table %q is unknown or in the wrong place", name)
	}
	l.flush()
	l.lastKey = l.lastKey[:0]
	l.batch.table = all[l.next]
	l.next++
	l.counts = append(l.counts, &commandpb.TableRows{Table: name})
	return nil
}

func (l *loader) row(content []byte) error {
	if l.next == 0 {
		return damaged("it has a row before its first table")
	}
	table := l.tables.inOrder()[l.next-1]
	row, err := table.decode(content)
	if err != nil {
		return damaged("%w", err)
	}
	id := table.key(l.keyBuffer[:0], row)
	if bytes.Compare(id, l.lastKey) <= 0 {
		return damaged("table %s has a row twice or in the wrong place", table.tableName())
	}
	l.keyBuffer = l.lastKey
	l.lastKey = id
	l.counts[len(l.counts)-1].Rows++
	if _, ok := row.(*commandpb.Request); !ok {
		l.size += int64(len(content))
	}
	l.batch.rows = append(l.batch.rows, row)
	if len(l.batch.rows) >= batchRows {
		l.flush()
	}
	return nil
}

func (l *loader) end(content []byte) error {
	var end commandpb.SnapshotEnd
	if err := proto.Unmarshal(content, &end); err != nil {
		return damaged("decode end: %w", err)
	}
	if l.next < requiredTables {
		return damaged("%d tables are missing", requiredTables-l.next)
	}
	if !proto.Equal(&end, &commandpb.SnapshotEnd{Tables: l.counts}) {
		return damaged("the numbers of rows are not those that were written")
	}
	if _, err := l.in.ReadByte(); !errors.Is(err, io.EOF) {
		return damaged("there is data after its end")
	}
	return nil
}

// verifier reads a snapshot and passes on all but the last sumSize bytes, which are the
// checksum of the bytes before them.
type verifier struct {
	r      io.Reader
	sum    hash.Hash
	held   []byte // bytes that are read but held back, because they may be part of the checksum
	ended  bool
	failed error // an error of r other than io.EOF
}

// head reads and checks the snapshot's header.
func (v *verifier) head() error {
	head := make([]byte, len(magic)+1)
	_, err := io.ReadFull(v, head)
	switch {
	case v.failed != nil:
		return v.failed
	case err != nil || !bytes.HasPrefix(head, []byte(magic)):
		return damaged("it does not begin like one")
	case head[len(magic)] != formatVersion:
		return damaged("its format is version %d, this build reads version %d", head[len(magic)], formatVersion)
	}
	return nil
}

// Read returns io.EOF where the sum begins.
func (v *verifier) Read(p []byte) (int, error) {
	for len(v.held) <= sumSize && !v.ended {
		v.fill()
	}
	if v.failed != nil {
		return 0, v.failed
	}
	n := copy(p, v.held[:max(len(v.held)-sumSize, 0)])
	if n == 0 && len(p) > 0 {
		return 0, io.EOF
	}
	v.sum.Write(v.held[:n])
	v.held = v.held[:copy(v.held, v.held[n:])]
	return n, nil
}

func (v *verifier) fill() {
	const chunk = 32 << 10
	start := len(v.held)
	v.held = slices.Grow(v.held, chunk)
	n, err := v.r.Read(v.held[start : start+chunk])
	v.held = v.held[:start+n]
	if err != nil {
		v.ended = true
		if !errors.Is(err, io.EOF) {
			v.failed = fmt.Errorf("read snapshot: %w", err)
		}
	}
}

// verify reads the rest of the snapshot and compares the checksums.
func (v *verifier) verify() error {
	if _, err := io.Copy(io.Discard, v); err != nil {
		return err
	}
	if len(v.held) < sumSize || !bytes.Equal(v.sum.Sum(nil), v.held) {
		return damaged("it is damaged or cut short: its checksum does not match")
	}
	return nil
}
