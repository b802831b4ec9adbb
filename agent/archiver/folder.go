package archiver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"waypoint/fsm/state"
	"waypoint/fsm/state/archive"
	"waypoint/internal/atomicfile"
	"waypoint/internal/diskspace"
)

const (
	timeFormat  = "20060102T150405Z"
	timePattern = "????????T??????Z"
	// reserve is the space that an archive leaves free, in bytes: the node's data may be on
	// the same disk, and a full disk ends the node.
	reserve = 256 << 20
)

// folder holds the archives of one node of one cluster. Other nodes and clusters may use the same
// directory, because the name of an archive contains its cluster and its node.
type folder struct{ dir, clusterID, node string }

// savedArchive is an archive in the folder.
type savedArchive struct {
	path string
	at   time.Time // when it was saved, to the second; zero if its name has a time in the future
}

func (f folder) name(at string) string {
	return "waypoint-" + f.clusterID + "-" + at + "-" + f.node + ".snapshot"
}

// list returns the archives, oldest first. Archives with a time in the future, which a wrong clock
// has left behind, count as the oldest.
func (f folder) list(now time.Time) []savedArchive {
	// Errors are ignored here, because save reports what is wrong with the folder.
	names, _ := fs.Glob(os.DirFS(f.dir), f.name(timePattern))
	var future, past []savedArchive
	for _, name := range names { // Glob sorts the names, which sorts the archives by time.
		start := strings.Index(f.name(timePattern), timePattern)
		at, err := time.Parse(timeFormat, name[start:start+len(timeFormat)])
		path := filepath.Join(f.dir, name)
		switch {
		case err != nil: // The name has no valid time, so the file is not an archive of this node.
		case at.After(now):
			future = append(future, savedArchive{path, time.Time{}})
		default:
			past = append(past, savedArchive{path, at})
		}
	}
	return append(future, past...)
}

// newest returns the newest archive, or the zero value if there is none.
func (f folder) newest(now time.Time) savedArchive {
	if all := f.list(now); len(all) > 0 && !all[len(all)-1].at.IsZero() {
		return all[len(all)-1]
	}
	return savedArchive{}
}

// prune removes all archives but the newest ones.
func (f folder) prune(now time.Time, keep uint) (err error) {
	for all := f.list(now); uint(len(all)) > keep; all = all[1:] {
		err = errors.Join(err, os.Remove(all[0].path))
	}
	return err
}

// save writes an archive and returns its path. The file gets its name only after it has been read back
// and is durable.
func (f folder) save(ctx context.Context, now time.Time, write func(io.Writer) error) (path string, err error) {
	if err := os.MkdirAll(f.dir, 0o700); err != nil {
		return "", err
	}
	f.removeIncomplete()
	if err := f.checkSpace(now); err != nil {
		return "", err
	}
	path = filepath.Join(f.dir, f.name(now.UTC().Format(timeFormat)))
	return path, atomicfile.WriteBy(path, 0o600, func(file *os.File) error {
		if err := write(interruptible{ctx, file}); err != nil {
			return err
		}
		return verify(ctx, file)
	})
}

// removeIncomplete removes the remains of archives that were being written when the node ended.
func (f folder) removeIncomplete() {
	names, _ := fs.Glob(os.DirFS(f.dir), "."+f.name(timePattern)+".*.tmp")
	for _, name := range names {
		_ = os.Remove(filepath.Join(f.dir, name)) // If this fails, the next save tries again.
	}
}

// checkSpace returns an error if an archive that is as large as the newest one would leave
// too little space.
func (f folder) checkSpace(now time.Time) error {
	need := uint64(reserve)
	if info, err := os.Stat(f.newest(now).path); err == nil {
		need += uint64(info.Size())
	}
	disk, err := diskspace.Measure(f.dir)
	if err != nil {
		return fmt.Errorf("read the free space of %s: %w", f.dir, err)
	}
	if disk.Free < need {
		return fmt.Errorf("the disk of %s is nearly full: %d MiB are free, and %d MiB must be",
			f.dir, disk.Free>>20, need>>20)
	}
	return nil
}

// verify reads an archive back.
func verify(ctx context.Context, file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	written, err := archive.Open(interruptible{ctx, file}, info.Size())
	if err != nil {
		return err
	}
	return state.VerifySnapshot(written.Snapshot())
}

// interruptible is a file whose reads and writes fail once the context has ended.
type interruptible struct {
	ctx  context.Context
	file *os.File
}

// Write implements io.Writer.
func (i interruptible) Write(p []byte) (int, error) {
	if err := i.ctx.Err(); err != nil {
		return 0, err
	}
	return i.file.Write(p)
}

// ReadAt implements io.ReaderAt.
func (i interruptible) ReadAt(p []byte, at int64) (int, error) {
	if err := i.ctx.Err(); err != nil {
		return 0, err
	}
	return i.file.ReadAt(p, at)
}
