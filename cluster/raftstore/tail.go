package raftstore

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"waypoint/internal/atomicfile"
)

// The frames of a segment file: a header of 8 bytes (type, 3 zeros, length or
// CRC-32C, little endian), the payload, zeros up to a multiple of 8. A commit
// frame ends a batch and has the checksum of the batch.
const (
	fileHeader  = 32
	frameHeader = 8
	// maxScanned bounds the entries that are looked for after damage, in bytes;
	// commands are smaller.
	maxScanned = 1 << 20
)

// tail is the newest segment as it was found.
type tail struct {
	last       uint64 // index of the last entry, or the index before the segment's first if it has no entries
	end        int64  // offset of the end of the last whole batch; 0 if there is none
	indexStart uint64 // offset of the index that ends a full segment; 0 if the segment is not full
}

// recoverTail repairs the newest segment, so that raft-wal can open it without changing it. The
// batch that was being written when the process ended is removed, as if it had
// never been written: no write of it was acknowledged. It is damage, however, if
// the log is known to have continued after that batch.
//
// It also seals a segment that is full. raft-wal 0.4.2 does that after the write
// that filled the segment, and if it is stopped in between, it refuses every write from
// then on.
func (m *metaStore) recoverTail() error {
	info := m.current.tail()
	if info == nil {
		return nil
	}
	path := filepath.Join(m.dir, segment.FileName(*info))
	begun := m.current.Reached >= info.BaseIndex // The segment is known to have had entries.
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, os.ErrNotExist) && !begun {
		return nil // raft-wal creates the file.
	}
	if err != nil {
		return err
	}
	found, err := m.checkTail(f, path, *info, begun)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := atomicfile.SyncDir(m.dir); err != nil {
		return err
	}
	switch {
	case found.indexStart > 0:
		return m.seal(*info, found)
	case !begun && found.end == 0:
		// It may have been made only in part, so raft-wal makes it again.
		return os.Remove(path)
	}
	return nil
}

func (m *metaStore) checkTail(f *os.File, path string, info types.SegmentInfo, begun bool) (tail, error) {
	stat, err := f.Stat()
	if err != nil {
		return tail{}, err
	}
	size := stat.Size()
	if begun && size < int64(info.SizeLimit) {
		return tail{}, fmt.Errorf("the file %s is %w: it has %d bytes, and was made with %d",
			path, errDamaged, size, info.SizeLimit)
	}
	found, err := readBatches(f, size, info.BaseIndex)
	if err != nil {
		return found, fmt.Errorf("read %s: %w", path, err)
	}
	if found.last < m.current.Reached {
		return found, fmt.Errorf("the file %s is %w: entry %d cannot be read, and the log had reached %d",
			path, errDamaged, found.last+1, m.current.Reached)
	}
	end, reached, err := scanRemains(f, found.end, size, found.last)
	switch {
	case err != nil:
		return found, fmt.Errorf("read %s: %w", path, err)
	case reached > found.last:
		return found, fmt.Errorf("the file %s is %w: entry %d cannot be read, and the log had reached %d",
			path, errDamaged, found.last+1, reached)
	}
	// The rest of a batch could be mistaken for part of the next write.
	if _, err := f.WriteAt(make([]byte, end-found.end), found.end); err != nil {
		return found, err
	}
	if size < int64(info.SizeLimit) {
		if err := f.Truncate(int64(info.SizeLimit)); err != nil {
			return found, err
		}
	}
	// A killed process may not have synced the data that this process has just read.
	return found, f.Sync()
}

// seal ends a full segment in the list and begins the next.
func (m *metaStore) seal(info types.SegmentInfo, found tail) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := m.current
	next.Reached = found.last
	next.Segments = append([]types.SegmentInfo(nil), m.current.Segments...)
	full := &next.Segments[len(next.Segments)-1]
	full.SealTime = info.CreateTime
	full.MaxIndex = found.last
	full.IndexStart = found.indexStart
	next.Segments = append(next.Segments, types.SegmentInfo{
		ID:         next.Next,
		BaseIndex:  found.last + 1,
		MinIndex:   found.last + 1,
		Codec:      info.Codec,
		CreateTime: info.CreateTime,
		SizeLimit:  uint32(m.size),
	})
	next.Next++
	return m.write(next)
}

// readBatches reads the batches of a segment up to the first that is not whole.
func readBatches(f *os.File, size int64, base uint64) (tail, error) {
	found := tail{last: base - 1}
	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	in := io.TeeReader(bufio.NewReaderSize(io.NewSectionReader(f, 0, size), 1<<20), sum)
	if _, err := io.CopyN(io.Discard, in, fileHeader); err != nil {
		return found, ignoreEOF(err)
	}
	var entries, indexStart uint64
	for at := int64(fileHeader); at+frameHeader <= size; {
		before := sum.Sum32() // A commit frame has the checksum of the data before it.
		var head [frameHeader]byte
		if _, err := io.ReadFull(in, head[:]); err != nil {
			return found, ignoreEOF(err)
		}
		length := binary.LittleEndian.Uint32(head[4:])
		at += frameHeader
		switch head[0] {
		case segment.FrameCommit:
			if length != before {
				return found, nil
			}
			found.last += entries
			found.end = at
			found.indexStart = indexStart
			if indexStart > 0 {
				return found, nil
			}
			sum.Reset()
			entries = 0
			continue
		case segment.FrameEntry:
			entries++
		case segment.FrameIndex:
			indexStart = uint64(at)
		default:
			return found, nil
		}
		padded := (int64(length) + 7) &^ 7
		if padded > size-at {
			return found, nil
		}
		if _, err := io.CopyN(io.Discard, in, padded); err != nil {
			return found, ignoreEOF(err)
		}
		at += padded
	}
	return found, nil
}

func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

// scanRemains scans the data in a segment after its last complete batch, which
// ends with the entry last. It returns where that data ends, and the index that
// the log had reached according to the complete entries in it: a batch was only
// written when everything before it was on disk, and each entry has its position
// in its batch.
func scanRemains(f *os.File, from, size int64, last uint64) (end int64, reached uint64, err error) {
	end = from
	block := make([]byte, 64<<10)
	for base := from; base < size; base += int64(len(block)) {
		n, err := f.ReadAt(block, base)
		if ignoreEOF(err) != nil {
			return end, reached, err
		}
		// Unlike bytes.Equal, this test for zeros is quick under the race detector too.
		if bytes.Count(block[:n], []byte{0}) == n {
			continue
		}
		for i := 0; i+frameHeader <= n; i += frameHeader {
			head := block[i : i+frameHeader]
			if binary.LittleEndian.Uint64(head) == 0 {
				continue
			}
			at := base + int64(i) + frameHeader
			end = at
			length := int64(binary.LittleEndian.Uint32(head[4:]))
			if head[0] != segment.FrameEntry || length > min(maxScanned, size-at) {
				continue
			}
			if before, ok := remainingEntry(f, at, length, last); ok {
				reached = max(reached, before)
			}
		}
	}
	return end, reached, nil
}

// remainingEntry decodes what may be an entry after last, and returns which index the
// log had reached before that entry's batch was written.
func remainingEntry(f *os.File, at, length int64, last uint64) (before uint64, ok bool) {
	data := make([]byte, length)
	head := data[:min(length, binary.MaxVarintLen64)]
	if _, err := f.ReadAt(head, at); err != nil {
		return 0, false
	}
	if index, n := binary.Uvarint(head); n <= 0 || index <= last+1 {
		return 0, false
	}
	if _, err := f.ReadAt(data, at); err != nil {
		return 0, false
	}
	var entry raft.Log
	if decode(data, &entry) != nil {
		return 0, false
	}
	position, err := removeTrailer(&entry)
	if err != nil || entry.Index <= uint64(position) {
		return 0, false
	}
	return entry.Index - uint64(position) - 1, true
}

func decode(data []byte, entry *raft.Log) (err error) {
	defer recoverDecoder(&err)
	return (&wal.BinaryCodec{}).Decode(data, entry)
}
