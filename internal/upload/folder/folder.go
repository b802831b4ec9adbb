// Package folder reads a project's folder to send it, without what .dockerignore and
// Git leave out, and writes one that was sent. It neither reads nor writes
// anything outside of the folder, whatever links lead there.
package folder

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"

	"waypoint/api/uploadpb"
	"waypoint/errs"
	"waypoint/internal/git/lfs"
	"waypoint/internal/statedir"
	"waypoint/internal/upload"
)

// Folder is a folder that can be sent.
type Folder struct {
	Files  []*uploadpb.File // always in the same order
	Needed []string         // paths of the files that are sent although they are ignored
	root   *os.Root
}

// Read lists a folder with the hashes of its files. Needed are absolute paths of files that are listed even if they
// are ignored. The caller closes it.
func Read(ctx context.Context, dir string, needed ...string) (*Folder, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, errs.New(errs.NotFound, "read the project's folder: %w", err)
	}
	f := &Folder{root: root}
	if err := f.read(ctx, dir, needed); err != nil {
		return nil, errors.Join(err, root.Close())
	}
	return f, nil
}

func (f *Folder) read(ctx context.Context, dir string, needed []string) error {
	ignored, above, err := readRules(dir)
	if err != nil {
		return err
	}
	ignored.require(dir, needed)
	l := lister{ctx: ctx, dir: dir, root: f.root, rules: ignored, own: statedir.FindOwn(), sizes: map[string]int64{}}
	if err := l.list(".", above, false); err != nil {
		return err
	}
	f.Files, f.Needed = l.files, l.needed
	names := make([]string, len(f.Files))
	for i, file := range f.Files {
		if err := f.hash(ctx, i); err != nil {
			return err
		}
		names[i] = file.GetPath()
	}
	pointers := lfs.Git(runGit).Among(dir, names)
	if err := pointers.Refuse(lfs.Pull + ", or leave such files out with .dockerignore"); err != nil {
		return err
	}
	return upload.Check(f.Files)
}

func (f *Folder) hash(ctx context.Context, i int) error {
	file := f.Files[i]
	if file.GetKind() != uploadpb.Kind_KIND_FILE && file.GetKind() != uploadpb.Kind_KIND_PROGRAM {
		return ctx.Err()
	}
	content, err := f.Open(i)
	if err != nil {
		return err
	}
	defer content.Close()
	hash := sha256.New()
	size, err := io.Copy(hash, io.LimitReader(content, upload.MaxBytes+1)) // it may grow
	if err != nil {
		return errs.New(errs.Invalid, "read %s: %w", file.GetPath(), err)
	}
	file.Size = uint64(size)
	file.Sha256 = hash.Sum(nil)
	return ctx.Err()
}

// Open returns the content of the file with this index.
func (f *Folder) Open(i int) (io.ReadCloser, error) {
	content, err := f.root.Open(f.Files[i].GetPath())
	if err != nil {
		return nil, errs.New(errs.Invalid, "read the project's folder: %w", err)
	}
	return content, nil
}

// Close closes the folder.
func (f *Folder) Close() error { return f.root.Close() }
