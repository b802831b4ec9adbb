package local

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"waypoint/internal/statedir"
)

// copyPath returns the path of a deployment's copy of the artifact. The next build
// overwrites the original, but instances must keep running their version, even after
// a restart.
func copyPath(dir, path string) string {
	return filepath.Join(dir, "artifact", filepath.Base(path))
}

// CopyArtifact copies a file or directory, and replaces what is at its new path.
func CopyArtifact(from, to string) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	if info.IsDir() {
		if err := os.MkdirAll(to, 0o777); err != nil {
			return err
		}
		return os.CopyFS(to, artifactFS{os.DirFS(from).(fs.ReadLinkFS), statedir.FindOwn(to)})
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is neither a file nor a directory", from)
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	return copyFile(from, to, info.Mode().Perm())
}

// artifactFS is a directory as it is copied. It leaves out sockets, and Waypoint's own directories with earlier copies,
// which are inside the directory if that is the home directory.
type artifactFS struct {
	fs.ReadLinkFS
	own statedir.Own
}

func (a artifactFS) ReadDir(name string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(a.ReadLinkFS, name)
	isLeftOut := func(entry fs.DirEntry) bool {
		return entry.Type() == fs.ModeSocket || a.own.Has(a.ReadLinkFS, path.Join(name, entry.Name()), entry)
	}
	return slices.DeleteFunc(entries, isLeftOut), err
}

func copyFile(from, to string, mode os.FileMode) error {
	src, err := os.Open(from)
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, mode)
	if err != nil {
		return err
	}
	_, err = io.Copy(dst, src)
	if cerr := dst.Close(); err == nil {
		err = cerr
	}
	return err
}
