package btrfs

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"waypoint/internal/task"
)

// workSlice is how long a reader of a Pin works before it pauses for as long.
const workSlice = 50 * time.Millisecond

// Pin is a private snapshot, for reading all files of one instant while the volume goes on. It has its own page cache,
// so what it reads comes from the disk. It is not safe for concurrent use.
type Pin struct {
	volume *Volume
	path   string
	buffer []byte
	// workingSince is the end of the last pause, put off by the time that callers have taken since.
	workingSince time.Time
}

// fileAttributes has what fs.FileInfo does not tell on every system.
type fileAttributes struct {
	owner, group uint32
	device       uint64
	changedAt    int64
}

// Pin pins the volume's LivePath or one of its SnapshotPaths. The caller closes the pin.
func (v *Volume) Pin(source string) (*Pin, error) {
	if err := v.ApplyLog(); err != nil {
		return nil, err
	}
	p := &Pin{volume: v, path: filepath.Join(v.Dir(), unfinishedName()), buffer: make([]byte, mib)}
	// A snapshot that begins read-only inherits the mark of a received one, and "btrfs receive" could take it for that.
	if err := v.store.snapshot(source, p.path, false); err != nil {
		return nil, err
	}
	if err := inDir(p.path, func(dir *os.File) error { return setReadOnly(dir, true) }); err != nil {
		p.Close()
		return nil, err
	}
	p.workingSince = time.Now()
	return p, nil
}

// Close deletes the pin, unless it was kept.
func (p *Pin) Close() { p.volume.store.discard(p.path) }

// KeptPath returns where Pin.Keep puts a pin. Only Remove deletes that subvolume.
func (v *Volume) KeptPath() string { return filepath.Join(v.Dir(), "differing") }

// Keep moves the pin to the volume's KeptPath, which must not exist, and returns when that is durable.
func (p *Pin) Keep() error {
	store := p.volume.store
	if err := store.withRoom(func() error { return os.Rename(p.path, p.volume.KeptPath()) }); err != nil {
		return err
	}
	return store.commit()
}

// Seen has the files that were read already. Snapshots of a volume share most of their files.
type Seen map[fileVersion]struct{}

type fileVersion struct {
	number          uint64
	size, changedAt int64
}

// FindDamage reads the files that are not in seen, and adds them to it. It calls found for each file and directory
// that is damaged.
func (p *Pin) FindDamage(ctx context.Context, seen Seen, found func(path string)) error {
	read := func(dir *os.Root, _ string, info fs.FileInfo) error {
		version := fileVersion{inodeOf(info).number, info.Size(), attributesOf(info).changedAt}
		if _, isSeen := seen[version]; isSeen {
			return nil
		}
		seen[version] = struct{}{}
		return p.writeContent(ctx, io.Discard, dir, info)
	}
	return p.walk(ctx, read, func(path string, err error) error {
		if errors.Is(err, syscall.EIO) || errors.Is(err, errBadMetadata) {
			found(path)
			return nil
		}
		return err
	})
}

// Digests visits each file with a digest of its type, mode, owner and content. A directory comes before its entries,
// and these are sorted by name. Machines of different releases compare these digests, so they must never change.
func (p *Pin) Digests(ctx context.Context, visit func(path string, digest []byte) error) error {
	digest := func(dir *os.Root, path string, info fs.FileInfo) error {
		hash := sha256.New()
		a := attributesOf(info)
		fmt.Fprintf(hash, "%d %d %d %d\n", uint32(info.Mode()), a.owner, a.group, a.device)
		if err := p.writeContent(ctx, hash, dir, info); err != nil {
			return err
		}
		began := time.Now()
		err := visit(path, hash.Sum(nil))
		p.workingSince = p.workingSince.Add(time.Since(began))
		return err
	}
	return p.walk(ctx, digest, func(_ string, err error) error { return err })
}

// walk visits the top directory, whose path is ".", and all below it. It goes on after an error if onError returns nil.
func (p *Pin) walk(
	ctx context.Context,
	visit func(dir *os.Root, path string, info fs.FileInfo) error,
	onError func(path string, err error) error,
) error {
	var descend func(parent *os.Root, file string, depth int) error
	descend = func(parent *os.Root, file string, depth int) error {
		if err := p.throttle(ctx); err != nil {
			return err
		}
		info, err := parent.Lstat(path.Base(file))
		if err == nil {
			err = visit(parent, file, info)
		}
		if err != nil || !info.IsDir() {
			return onError(file, err)
		}
		if depth > maxDepth {
			return fmt.Errorf("directories are nested more than %d deep", maxDepth)
		}
		dir, err := parent.OpenRoot(path.Base(file))
		if err != nil {
			return onError(file, err)
		}
		defer dir.Close()
		names, err := sortedNames(dir)
		for _, name := range names {
			if err := descend(dir, path.Join(file, name), depth+1); err != nil {
				return err
			}
		}
		return onError(file, err)
	}
	top, err := os.OpenRoot(p.path)
	if err != nil {
		return onError(".", err)
	}
	defer top.Close()
	return descend(top, ".", 0)
}

func sortedNames(dir *os.Root) (names []string, err error) {
	err = inRoot(dir, ".", func(file *os.File) error {
		names, err = file.Readdirnames(0)
		return err
	})
	slices.Sort(names)
	return names, err
}

// writeContent writes the target of a link, or the size and the data of a regular file, to a writer that cannot fail.
func (p *Pin) writeContent(ctx context.Context, w io.Writer, dir *os.Root, info fs.FileInfo) error {
	switch info.Mode().Type() {
	case fs.ModeSymlink:
		target, err := dir.Readlink(info.Name())
		fmt.Fprint(w, target)
		return err
	case 0:
		fmt.Fprintln(w, info.Size())
		return inRoot(dir, info.Name(), func(file *os.File) error { return p.writeBlocks(ctx, w, file, uint64(info.Size())) })
	}
	return nil
}

// writeBlocks writes each block that is not all zeros, with its offset. A copy has holes where its writer has zeros.
func (p *Pin) writeBlocks(ctx context.Context, w io.Writer, file *os.File, size uint64) error {
	for offset := uint64(0); offset < size; {
		start, err := nextData(file, offset, size)
		if err != nil || start >= size {
			return err
		}
		offset = start
		piece := p.buffer[:min(size-start, uint64(len(p.buffer)))]
		if _, err := file.ReadAt(piece, int64(start)); err != nil {
			return err
		}
		dropCache(file, start, uint64(len(piece)))
		for block := range slices.Chunk(piece, blockSize) {
			if !isZero(block) {
				_, _ = w.Write(binary.BigEndian.AppendUint64(nil, offset))
				_, _ = w.Write(block)
			}
			offset += uint64(len(block))
		}
		if err := p.throttle(ctx); err != nil {
			return err
		}
	}
	return nil
}

// throttle leaves the disk and the CPU to the apps for half of the time.
func (p *Pin) throttle(ctx context.Context) error {
	worked := time.Since(p.workingSince)
	if worked < workSlice {
		return ctx.Err()
	}
	err := task.Sleep(ctx, worked)
	p.workingSince = time.Now()
	return err
}
