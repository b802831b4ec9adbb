package btrfs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

// Older kernels compute the checksums of a direct write from the app's own buffer, before the disk reads that buffer.
// If the app changes it in between, the write is torn: the disk has what any other file system would have stored, but
// btrfs refuses to read it. No option prevents that, short of giving up all checksums and compression.
//
// This file lets a round read such blocks from the device, so that the copies go on, and can read them. Btrfs does not
// record how a block was written. So that real damage does not spread, a file counts as torn only if a block fails when
// it is first read, has not come through the page cache, and the kernel has this fault.

// tornFiles remembers which files have had torn writes since the store was opened.
type tornFiles struct {
	mu sync.Mutex
	// sentUpTo has, by writable subvolume, the last transaction whose blocks a round has read.
	sentUpTo map[uuid]uint64
	// since has the transaction after which the bad blocks of a file count as torn.
	since  map[fileID]uint64
	newest string // a path
}

type fileID struct {
	subvolume uuid
	inode     uint64
}

// block is an uncompressed block of a file.
type block struct{ address, writtenIn uint64 }

func (t *tornFiles) newestPath() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.newest
}

func (t *tornFiles) noteSent(snapshot subvolume) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sentUpTo[snapshot.source] = max(t.sentUpTo[snapshot.source], snapshot.createdIn)
}

// salvager reads the files of a snapshot, with their torn blocks.
type salvager struct {
	volume   *Volume
	snapshot subvolume
}

// readAt fills a buffer from the open file that has a name in the snapshot.
func (s salvager) readAt(file *os.File, name string, buffer []byte, offset uint64) error {
	for len(buffer) > 0 {
		count, err := file.ReadAt(buffer, int64(offset))
		if !errors.Is(err, syscall.EIO) {
			return err
		}
		buffer, offset = buffer[count:], offset+uint64(count)
		data, refusal := s.readTorn(file, name, offset-offset%blockSize)
		if refusal != nil {
			return fmt.Errorf("%w (%w)", err, refusal)
		}
		count = copy(buffer, data[offset%blockSize:])
		buffer, offset = buffer[count:], offset+uint64(count)
	}
	return nil
}

var errNotTorn = errors.New("the file is damaged: replace it")

func (s salvager) readTorn(file *os.File, name string, offset uint64) ([]byte, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	bad, err := blockAt(file, offset)
	if err != nil {
		return nil, err
	}
	store, id := s.volume.store, fileID{s.snapshot.source, inodeOf(info).number}
	store.torn.mu.Lock()
	since, isKnown := store.torn.since[id]
	sentUpTo := store.torn.sentUpTo[id.subvolume]
	store.torn.mu.Unlock()
	if isKnown && bad.writtenIn > since {
		return readUnchecked(file, bad.address)
	}

	dir, source := s.source()
	since = max(store.openedIn, source.createdIn, sentUpTo)
	isNew := dir != "" && bad.writtenIn > since
	if !isNew || isCached(dir, name, offset, bad) || !store.tearsWrites(store.cfg.volumes()) {
		return nil, errNotTorn
	}
	path := filepath.Join(dir, name)
	store.cfg.Logger.Warn("a direct write has left wrong checksums; the copies get the bytes on the disk", "file", path)
	store.torn.mu.Lock()
	store.torn.since[id], store.torn.newest = since, path
	store.torn.mu.Unlock()
	return readUnchecked(file, bad.address)
}

// source returns the subvolume of which the snapshot was taken. The path is empty if it is neither live nor set aside.
func (s salvager) source() (path string, source subvolume) {
	names, _ := finishedIn(s.volume.Dir()) // Without a source, nothing is salvaged.
	for _, name := range names {
		path := filepath.Join(s.volume.Dir(), name)
		if found, err := withDir(path, describe); err == nil && found.uuid == s.snapshot.source {
			return path, found
		}
	}
	return "", subvolume{}
}
