package pack

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"regexp"
	"strings"

	"github.com/BurntSushi/toml"

	"waypoint/internal/textfile"
)

const (
	buildpackFile = "buildpack.toml"
	maxArchive    = 256 << 20 // bytes of a buildpack's archive
)

// folderName matches IDs and versions that can name a buildpack's folder.
var folderName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._+-]*$`)

// buildpack is a buildpack that a build uses. If neither image nor walk is set, the builder already has it.
type buildpack struct {
	reference
	// image is the image that has the buildpack, if it is from an image.
	image *engineImage
	// walk visits the files of the buildpack, if they are on this machine or in memory.
	walk func(visit) error
}

// fromFiles returns the buildpack whose files walk visits.
func fromFiles(walk func(visit) error) (buildpack, error) {
	var file struct{ Buildpack *reference }
	err := walk(func(header *tar.Header, content io.Reader) error {
		if header.Name != buildpackFile || header.Typeflag != tar.TypeReg {
			return nil
		}
		text, err := textfile.Read(content, maxText)
		if err != nil {
			return err
		}
		return toml.Unmarshal(text, &file)
	})
	if err != nil {
		return buildpack{}, err
	}
	if file.Buildpack == nil {
		return buildpack{}, fmt.Errorf("it has no %s with a table [buildpack]", buildpackFile)
	}
	b := buildpack{reference: *file.Buildpack, walk: walk}
	if !folderName.MatchString(b.escapedID()) || !folderName.MatchString(b.Version) {
		return buildpack{}, fmt.Errorf("its ID %q or its version %q is invalid: use letters, digits, dots and dashes",
			b.ID, b.Version)
	}
	return b, nil
}

func (b buildpack) escapedID() string { return strings.ReplaceAll(b.ID, "/", "_") }

// write adds the buildpack's files where the lifecycle looks for them.
func (b buildpack) write(a *archive) error {
	folder := path.Join(buildpacksDir, b.escapedID(), b.Version)
	return b.walk(func(header *tar.Header, content io.Reader) error {
		switch header.Typeflag {
		case tar.TypeLink:
			header.Linkname = path.Join(folder[1:], path.Clean("/"+header.Linkname))
		case tar.TypeReg, tar.TypeDir, tar.TypeSymlink:
		default:
			return nil
		}
		// Files from Windows lack the permission to execute.
		if header.Name == "bin/detect" || header.Name == "bin/build" {
			header.Mode |= 0o111
		}
		return a.add(path.Join(folder, header.Name), header, content)
	})
}

// inPath returns the buildpack in a folder or an archive.
func inPath(name string) (buildpack, error) {
	info, err := os.Stat(name)
	switch {
	case err != nil:
		return buildpack{}, err
	case info.IsDir():
		return fromFiles(func(fn visit) error { return selection{}.walk(name, fn) })
	case !info.Mode().IsRegular(): // Opening a pipe could block for good.
		return buildpack{}, fmt.Errorf("%s is neither a file nor a folder", name)
	}
	file, err := os.Open(name)
	if err != nil {
		return buildpack{}, err
	}
	defer file.Close()
	content, err := textfile.ReadRaw(file, maxArchive)
	if err != nil {
		return buildpack{}, err
	}
	return inArchive(content)
}

func download(ctx context.Context, url string) (buildpack, error) {
	content, err := get(ctx, url, maxArchive)
	if err != nil {
		return buildpack{}, fmt.Errorf("download it: %w", err)
	}
	return inArchive(content)
}

// inArchive returns the buildpack in a tar archive, which may be compressed with gzip.
func inArchive(content []byte) (buildpack, error) {
	return fromFiles(func(fn visit) error {
		if plain, err := gzip.NewReader(bytes.NewReader(content)); err == nil {
			return walkArchive(plain, fn)
		}
		return walkArchive(bytes.NewReader(content), fn)
	})
}

// inline returns the buildpack for a script in project.toml.
func inline(s source) (buildpack, error) {
	if s.ID == "" || s.Script.API == "" {
		return buildpack{}, errors.New("a script needs id and api")
	}
	description, err := toml.Marshal(map[string]any{
		"api":       s.Script.API,
		"buildpack": reference{ID: s.ID, Version: cmp.Or(s.Version, "0.0.0")},
		"stacks":    []map[string]string{{"id": "*"}},
	})
	if err != nil {
		return buildpack{}, err
	}
	shell := "#!" + cmp.Or(s.Script.Shell, "/bin/sh") + "\n"
	files := []struct{ name, text string }{
		{buildpackFile, string(description)},
		{"bin/detect", shell},
		{"bin/build", shell + s.Script.Inline + "\n"},
	}
	return fromFiles(func(fn visit) error {
		for _, f := range files {
			if err := fn(textHeader(f.name, []byte(f.text)), strings.NewReader(f.text)); err != nil {
				return err
			}
		}
		return nil
	})
}
