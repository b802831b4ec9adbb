package btrfs

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"syscall"

	"waypoint/errs"
	"waypoint/internal/sendstream"
)

// maxPath is the length in bytes of the longest path in a stream. Linux allows 4,096, of which "btrfs receive" needs
// some for the name of the unfinished snapshot.
const maxPath = 4053

func hasLongPath(c sendstream.Command) bool {
	longest := max(len(c.Get(sendstream.AttrPath)), len(c.Get(sendstream.AttrPathTo)))
	if c.Kind == sendstream.CmdLink {
		longest = max(longest, len(c.Get(sendstream.AttrPathLink)))
	}
	return longest > maxPath
}

// explainLongPath returns a better error than failure if a long path has kept a snapshot from being sent.
func (v *Volume) explainLongPath(ctx context.Context, name, parent string, failure error) error {
	// Older kernels report a long path as a lack of memory.
	if !errors.Is(failure, syscall.ENAMETOOLONG) && !errors.Is(failure, syscall.ENOMEM) {
		return failure
	}
	long := findLongPath(ctx, v.SnapshotPath(name))
	switch {
	case long != "":
		return errs.New(errs.Conflict, "a path in the volume has %d bytes, but at most %d can be copied: "+
			"shorten or delete %q", len(long), maxPath, abbreviate(long))
	case parent != "" && findLongPath(ctx, v.SnapshotPath(parent)) != "":
		// A path gets into a copy if it has become long through the rename of a directory.
		return errNeedsAllFiles(failure)
	}
	return failure
}

// abbreviate leaves out the middle of a path that is too long for a message.
func abbreviate(path string) string {
	const shown = 150
	if len(path) <= 2*shown {
		return path
	}
	return path[:shown] + "..." + path[len(path)-shown:]
}

// findLongPath returns a path below a directory that is longer than maxPath, or "" if it finds none.
func findLongPath(ctx context.Context, dir string) (long string) {
	top, err := os.OpenRoot(dir)
	if err != nil {
		return ""
	}
	defer top.Close()
	var search func(parent *os.Root, at string, depth int) error
	search = func(parent *os.Root, at string, depth int) error {
		return eachEntry(parent, path.Base(at), depth, func(dir *os.Root, entry fs.FileInfo) error {
			below := path.Join(at, entry.Name())
			switch {
			case len(below) > maxPath:
				long = below
				return fs.SkipAll
			case entry.IsDir():
				return search(dir, below, depth+1)
			}
			return ctx.Err()
		})
	}
	_ = search(top, ".", 0) // The caller has another error to report.
	return long
}
