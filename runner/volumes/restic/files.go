package restic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"time"

	"waypoint/errs"
	"waypoint/internal/filetree"
)

// ErrNoFile is wrapped in the error for a path that a backup does not have.
var ErrNoFile = errors.New("the backup has no file")

// List is like filetree.List, for a path in the directory root of a snapshot. Restic does not print the targets of links.
func (r *Repository) List(ctx context.Context, s Snapshot, root, name string, depth int, visit func(filetree.Entry)) error {
	top := path.Join(root, name)
	exists := false
	lines := &lineWriter{onLine: func(line []byte) {
		var node struct {
			Path     string
			Mode     fs.FileMode
			Size     int64
			Mtime    time.Time
			UID, GID int
		}
		_ = json.Unmarshal(line, &node) // Other lines have no path.
		below, isInside := strings.CutPrefix(node.Path+"/", top+"/")
		if !isInside || (depth != filetree.AllLevels && strings.Count(below, "/") > depth) {
			return
		}
		exists = true
		visit(filetree.Entry{
			Path: path.Clean(below), Mode: node.Mode, Size: node.Size, ModTime: node.Mtime, UID: node.UID, GID: node.GID,
		})
	}}
	recursive := fmt.Sprint("--recursive=", depth == filetree.AllLevels || depth > 1)
	err := r.run(ctx, lines, nil, "ls", "--json", "--no-lock", recursive, s.ID, top)
	if err == nil && !exists {
		return errs.New(errs.NotFound, "%w %q: choose another time with -at", ErrNoFile, name)
	}
	return err
}

// RestorePath is like Restore, for one path in the directory root of a snapshot.
func (r *Repository) RestorePath(ctx context.Context, s Snapshot, root, name, dir string, progress func(percent int)) error {
	var size uint64
	if err := r.List(ctx, s, root, name, filetree.AllLevels, func(e filetree.Entry) { size += uint64(e.Size) }); err != nil {
		return err
	}
	pattern := strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(path.Join(root, name))
	flags := []string{"--include=" + pattern}
	for _, suffix := range filetree.SidecarSuffixes() {
		flags = append(flags, "--include="+pattern+suffix)
	}
	return r.restore(ctx, s, dir, size, 1, progress, flags...)
}
