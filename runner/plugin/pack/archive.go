package pack

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"waypoint/internal/ignore"
	"waypoint/internal/statedir"
)

// user has the numeric IDs of a user, such as the one that a builder runs as.
type user struct{ uid, gid int }

// archive writes files for a container or the engine. All users can read them, because the run image
// may have another user than the builder.
type archive struct {
	*tar.Writer
	owner user
}

// stream calls write and read at the same time, and passes the tar archive that write makes to read.
func stream(owner user, write func(*archive) error, read func(io.Reader) error) error {
	r, w := io.Pipe()
	var writeErr error
	var writer sync.WaitGroup
	writer.Go(func() {
		a := &archive{tar.NewWriter(w), owner}
		writeErr = write(a)
		if writeErr == nil {
			writeErr = a.Close()
		}
		w.CloseWithError(writeErr)
	})
	err := read(r)
	r.Close()
	writer.Wait()
	if writeErr != nil && !errors.Is(writeErr, io.ErrClosedPipe) {
		return writeErr // The reader's error is only a consequence of this one.
	}
	return err
}

// add adds a file, folder or link. Of the permissions in from, only the permission to execute is kept.
func (a *archive) add(name string, from *tar.Header, content io.Reader) error {
	return a.addWithMode(name, from, 0, content)
}

// addWithMode is add with additional permissions.
func (a *archive) addWithMode(name string, from *tar.Header, mode int64, content io.Reader) error {
	header := &tar.Header{
		Typeflag: from.Typeflag,
		Name:     strings.TrimPrefix(name, "/"),
		Linkname: from.Linkname,
		Size:     from.Size,
		ModTime:  from.ModTime,
		Mode:     mode | 0o644,
		Uid:      a.owner.uid,
		Gid:      a.owner.gid,
	}
	if from.Typeflag != tar.TypeReg || from.Mode&0o111 != 0 {
		header.Mode |= 0o755
	}
	if err := a.WriteHeader(header); err != nil || header.Typeflag != tar.TypeReg {
		return err
	}
	_, err := io.Copy(a, content)
	return err
}

func (a *archive) addFolder(name string) error {
	return a.add(name, &tar.Header{Typeflag: tar.TypeDir, ModTime: time.Now()}, nil)
}

func (a *archive) addText(name string, text []byte) error {
	return a.add(name, textHeader(name, text), bytes.NewReader(text))
}

func textHeader(name string, text []byte) *tar.Header {
	return &tar.Header{Typeflag: tar.TypeReg, Name: name, Size: int64(len(text)), ModTime: time.Now()}
}

// visit is called for each file of a folder or an archive. The name in the header is relative to their root.
type visit func(header *tar.Header, content io.Reader) error

// walkArchive visits the files of a tar archive.
func walkArchive(r io.Reader, fn visit) error {
	files := tar.NewReader(r)
	for {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		header.Name = strings.TrimPrefix(path.Clean("/"+header.Name), "/")
		if err := fn(header, files); err != nil {
			return err
		}
	}
}

// selection chooses files of a folder. It never chooses .git and Waypoint's own folders, which can have passwords.
type selection struct {
	exclude ignore.Rules
	include ignore.Rules // If there are no such rules, everything is included.
}

// walk visits the chosen files. Links are not followed.
func (s selection) walk(dir string, fn visit) error {
	names, err := s.list(dir, "", len(s.include) == 0, statedir.FindOwn())
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := visitFile(filepath.Join(dir, name), name, fn); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// list returns the chosen files and folders below a folder of dir, each folder before its content. Included says
// whether a file is chosen if no pattern of s.include matches it.
func (s selection) list(dir, folder string, included bool, own statedir.Own) (names []string, err error) {
	entries, err := os.ReadDir(filepath.Join(dir, folder))
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		name := path.Join(folder, entry.Name())
		// A special file is, for example, the socket of a development server.
		isSpecial := entry.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0
		isPrivate := entry.Name() == ".git" || own.Has(os.DirFS(dir), name, entry)
		if isSpecial || isPrivate || s.exclude.Match(name, entry.IsDir()) == ignore.Ignored {
			continue
		}
		chosen := included
		if result := s.include.Match(name, entry.IsDir()); result != ignore.NoMatch {
			chosen = result == ignore.Ignored // Ignored means that a pattern without "!" has matched.
		}
		var below []string
		if entry.IsDir() {
			if below, err = s.list(dir, name, chosen, own); err != nil {
				return nil, err
			}
		}
		if chosen || len(below) > 0 {
			names = append(names, name)
			names = append(names, below...)
		}
	}
	return names, nil
}

func visitFile(file, name string, fn visit) error {
	info, err := os.Lstat(file)
	if err != nil {
		return err
	}
	header := &tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: int64(info.Mode().Perm()), ModTime: info.ModTime()}
	switch {
	case info.IsDir():
		return fn(header, nil)
	case info.Mode()&fs.ModeSymlink != 0:
		header.Typeflag = tar.TypeSymlink
		if header.Linkname, err = os.Readlink(file); err != nil {
			return err
		}
		return fn(header, nil)
	}
	content, err := os.Open(file)
	if err != nil {
		return err
	}
	defer content.Close()
	header.Typeflag = tar.TypeReg
	header.Size = info.Size()
	return fn(header, content)
}
