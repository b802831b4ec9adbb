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
	// the same disk, and a full one ends the node.
	reserve = 256 << 20
)

// folder holds the archives of one node of one cluster. Others may share it: the names tell
// them apart.
type folder struct{ dir, clusterID, node string }

// saved is an archive in the folder.
type saved struct {
	path string
	at   time.Time // to the second; zero: after now
}

func (f folder) name(at string) string {
	return "waypoint-" + f.clusterID + "-" + at + "-" + f.node + ".snapshot"
}

// list returns the archives, oldest first. Those from after now, which a clock that was
// wrong has left behind, count as the oldest.
func (f folder) list(now time.Time) []saved {
	names, _ := fs.Glob(os.DirFS(f.dir), f.name(timePattern)) // save returns what is wrong with the folder
	var future, past []saved
	for _, name := range names { // in alphabetical order
		start := strings.Index(f.name(timePattern), timePattern)
		at, err := time.Parse(timeFormat, name[start:start+len(timeFormat)])
		switch path := filepath.Join(f.dir, name); {
		case err != nil: // not one of ours
		case at.After(now):
			future = append(future, saved{path, time.Time{}})
		default:
			past = append(past, saved{path, at})
		}
	}
	return append(future, past...)
}

// newest returns the newest archive, or the zero value if there is none.
func (f folder) newest(now time.Time) saved {
	if all := f.list(now); len(all) > 0 && !all[len(all)-1].at.IsZero() {
		return all[len(all)-1]
	}
	return saved{}
}

// prune removes all archives but the newest ones.
func (f folder) prune(now time.Time, keep uint) (err error) {
	for all := f.list(now); uint(len(all)) > keep; all = all[1:] {
		err = errors.Join(err, os.Remove(all[0].path))
	}
	return err
}

// save writes an archive and returns its path. It has been read back from its file, and is
// durable, before it gets its name.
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

// removeIncomplete removes what is left of an archive that was written when the node ended.
func (f folder) removeIncomplete() {
	names, _ := fs.Glob(os.DirFS(f.dir), "."+f.name(timePattern)+".*.tmp")
	for _, name := range names {
		_ = os.Remove(filepath.Join(f.dir, name)) // or the next time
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
		return fmt.Errorf("the disk of %s is nearly full: %d MiB are free, and %d MiB must be", f.dir, disk.Free>>20, need>>20)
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

// interruptible is a file that fails when the context ends.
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
