package files

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/internal/ignore"
	"waypoint/internal/statedir"
)

const (
	gitDir  = ".git" // This directory is never put into an image, because it can have passwords.
	tempDir = "tmp"
)

// parentsIn returns the tar headers for a directory and its parents, from the top. Directories that the base image
// has keep their owner and permissions. An image without a base also gets /tmp.
func parentsIn(base v1.Image, dir string) ([]*tar.Header, error) {
	layers, err := base.Layers()
	if err != nil {
		return nil, err
	}
	headers := map[string]*tar.Header{}
	var names []string
	for name := strings.Trim(dir, "/"); name != "" && name != "."; name = path.Dir(name) {
		names = append([]string{name}, names...)
		headers[name] = directory(name, 0o755)
	}
	if len(layers) == 0 {
		if headers[tempDir] == nil {
			names = append(names, tempDir)
		}
		headers[tempDir] = directory(tempDir, 0o1777)
	}
	for _, l := range layers {
		if err := findDirectories(l, headers); err != nil {
			return nil, err
		}
	}
	var list []*tar.Header
	for _, name := range names {
		// A path that is a link in the base is left out, so that it stays a link.
		if header := headers[name]; header.Typeflag == tar.TypeDir {
			list = append(list, header)
		}
	}
	return list, nil
}

func directory(name string, mode int64) *tar.Header {
	return &tar.Header{Typeflag: tar.TypeDir, Name: name + "/", Mode: mode, ModTime: time.Unix(0, 0)}
}

// findDirectories replaces the headers of those directories that a layer has, perhaps as links.
func findDirectories(l v1.Layer, headers map[string]*tar.Header) error {
	content, err := l.Uncompressed()
	if err != nil {
		return err
	}
	defer content.Close()
	reader := tar.NewReader(content)
	for {
		header, err := reader.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		name := strings.Trim(path.Clean(header.Name), "/")
		if headers[name] != nil && (header.Typeflag == tar.TypeDir || header.Typeflag == tar.TypeSymlink) {
			header.Name = name + "/"
			headers[name] = header
		}
	}
}

// write writes the archive of a layer: the working directory with its parents, and in it the
// program or the content of the folder. It leaves out what differs between machines: times,
// owners, and all permissions but that to execute.
func write(ctx context.Context, w io.Writer, r *recipe, parents []*tar.Header) error {
	archive := tar.NewWriter(w)
	for _, header := range parents {
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
	}
	own := statedir.FindOwn()
	rules := ignore.ParseGit(strings.Join(r.Ignore, "\n"), false)
	err := filepath.WalkDir(r.source, func(file string, entry fs.DirEntry, err error) error {
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		relative, err := filepath.Rel(r.source, file)
		if err != nil {
			return err
		}
		isIgnored := relative != "." && rules.Match(filepath.ToSlash(relative), entry.IsDir()) == ignore.Ignored
		if isIgnored || entry.Name() == gitDir || own.Has(os.DirFS(filepath.Dir(file)), filepath.Base(file), entry) {
			if entry.IsDir() {
				return fs.SkipDir
			}
			return nil
		}
		if relative == "." {
			if r.program == "" {
				return nil // The folder itself is the working directory, which is among the parents.
			}
			relative = r.program
		}
		name := strings.TrimPrefix(path.Join(r.Workdir, filepath.ToSlash(relative)), "/")
		return add(archive, file, name, entry)
	})
	if err != nil {
		return err
	}
	return archive.Close()
}

func add(archive *tar.Writer, file, name string, entry fs.DirEntry) error {
	info, err := entry.Info()
	if err != nil {
		return err
	}
	header := &tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o644, Size: info.Size(), ModTime: time.Unix(0, 0)}
	switch mode := info.Mode(); {
	case mode.IsDir():
		return archive.WriteHeader(directory(name, 0o755))
	case mode&fs.ModeSymlink != 0:
		header.Typeflag = tar.TypeSymlink
		header.Size = 0
		header.Mode = 0o777
		if header.Linkname, err = os.Readlink(file); err != nil {
			return err
		}
		return archive.WriteHeader(header)
	case !mode.IsRegular():
		return fmt.Errorf("%s is neither a file, a folder nor a link", file)
	case mode&0o111 != 0:
		header.Mode = 0o755
	}
	content, err := os.Open(file)
	if err != nil {
		return err
	}
	defer content.Close()
	if err := archive.WriteHeader(header); err != nil {
		return err
	}
	_, err = io.Copy(archive, content)
	return err
}
