package copies

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/copiespb"
)

// Docker follows links in the path that it mounts, as root and at each start of a container. So it must never get a path
// that leads through a volume, where an app can replace any directory with a link. Instead, the writer opens a subpath
// without following links, and mounts the open directory outside of the volume, as Kubernetes does for subPath.

// subpathKeeper shows the subpaths of a volume while this machine writes to it.
type subpathKeeper struct {
	holder *holder
	mu     sync.Mutex
}

// run keeps the subpaths and their report up to date. It polls, because apps can replace directories.
func (k *subpathKeeper) run(ctx context.Context) error {
	h := k.holder
	for ctx.Err() == nil {
		v := h.volume()
		shown := k.show()
		if !equalSubpaths(shown, h.holding.get().GetSubpaths()) {
			h.report(func(holding *copiespb.Holding) { holding.Subpaths = shown })
		}
		pause := time.Hour
		if len(shown) > 0 {
			pause = pollInterval
		}
		h.awaitNews(ctx, v, pause)
	}
	return ctx.Err()
}

// show shows each subpath that can be mounted now, and hides the others.
func (k *subpathKeeper) show() (shown []*copiespb.Subpath) {
	k.mu.Lock()
	defer k.mu.Unlock()
	h := k.holder
	for _, subpath := range h.volume().GetSubpaths() {
		err := h.service.paths.addSubpath(h.id, subpath)
		shown = append(shown, &copiespb.Subpath{Path: subpath, Problem: describe(err)})
	}
	return shown
}

func equalSubpaths(a, b []*copiespb.Subpath) bool {
	return slices.EqualFunc(a, b, func(a, b *copiespb.Subpath) bool { return proto.Equal(a, b) })
}

// mountPoint returns where the subpath with a link of this name is mounted. That is not among the links, because scripts
// delete their directory with all that is in it.
func (p paths) mountPoint(name string) string { return filepath.Join(string(p)+"-subpaths", name) }

// isSubpath reports whether the link with this name is that of a subpath.
func (p paths) isSubpath(name string) bool {
	target, err := os.Readlink(filepath.Join(string(p), name))
	// Only the link of a subpath can vanish while the links are listed.
	return target == p.mountPoint(name) || errors.Is(err, fs.ErrNotExist)
}

// addSubpath makes copiespb.PathOfSubpath lead to what a volume has at a subpath now. After an error that
// path is missing. It is a link, so that no container gets the empty mount point.
func (p paths) addSubpath(id, subpath string) error {
	subpathID := copiespb.SubpathID(subpath)
	name := id + "." + subpathID
	opened, err := openWithoutLinks(filepath.Join(string(p), id), strings.TrimPrefix(subpath, "/"))
	if err != nil {
		return errors.Join(err, p.removeSubpath(name))
	}
	defer opened.Close()
	if leadsTo(filepath.Join(string(p), name), opened) {
		return nil
	}
	if err := p.removeSubpath(name); err != nil {
		return err
	}
	if err := makeMountPoint(p.mountPoint(name), opened, copiespb.IsBoundSubpath(subpath)); err != nil {
		return err
	}
	if err := bindMount(opened, p.mountPoint(name)); err != nil {
		return err
	}
	return p.add(id, subpathID, p.mountPoint(name))
}

// makeMountPoint creates an empty directory or file, on which an open one can be mounted.
func makeMountPoint(path string, opened *os.File, mayBeFile bool) error {
	info, err := opened.Stat()
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return os.MkdirAll(path, 0o700)
	case !mayBeFile:
		return errors.New("not a directory")
	case !info.Mode().IsRegular():
		return errors.New("neither a regular file nor a directory")
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return os.WriteFile(path, nil, 0o600)
}

func leadsTo(path string, opened *os.File) bool {
	shown, shownErr := os.Stat(path)
	wanted, wantedErr := opened.Stat()
	return shownErr == nil && wantedErr == nil && os.SameFile(shown, wanted)
}

// removeSubpath removes a link and its mount, which may be missing. Running containers keep the directory.
func (p paths) removeSubpath(name string) error {
	if err := os.Remove(filepath.Join(string(p), name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	unmountErr := unmount(p.mountPoint(name))
	if err := os.Remove(p.mountPoint(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(unmountErr, err)
	}
	return nil
}

// removeSubpaths removes all subpaths of a volume.
func (p paths) removeSubpaths(id string) error {
	entries, err := os.ReadDir(p.mountPoint(""))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), id+".") {
			err = errors.Join(err, p.removeSubpath(entry.Name()))
		}
	}
	return err
}
