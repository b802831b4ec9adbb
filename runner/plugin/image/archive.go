package image

import (
	"archive/tar"
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/errs"
)

const (
	maxText  = 8 << 20   // the bytes of all JSON files in an archive, such as the image's configuration
	maxFiles = 100 << 10 // the number of files in an archive
)

// FromArchive reads the image that "docker save" writes. Its layers become files in dir, which must
// exist as long as the image is used. Layers without compression are compressed.
func FromArchive(r io.Reader, dir string) (v1.Image, error) {
	image, _, err := FromArchiveWithSources(r, dir)
	return image, err
}

// FromArchiveWithSources also returns the repositories that the image was pulled from or pushed to, without their
// registries, such as "library/postgres". Only containerd's image store names them. The error has the kind NotFound if
// the engine has left out the image or one of its layers.
func FromArchiveWithSources(r io.Reader, dir string) (v1.Image, []string, error) {
	a, err := readArchive(r, dir)
	if err != nil {
		return nil, nil, err
	}
	image, err := a.defaultImage()
	return image, a.sources(), err
}

func readArchive(r io.Reader, dir string) (*archive, error) {
	a := &archive{dir: dir, texts: map[string][]byte{}, layers: map[string]*layer{}, links: map[string]string{}}
	if err := a.read(tar.NewReader(r)); err != nil {
		return nil, fmt.Errorf("read the archive: %w", err)
	}
	return a, nil
}

// defaultImage returns the image that manifest.json names.
func (a *archive) defaultImage() (v1.Image, error) {
	var images []struct {
		Config string
		Layers []string
	}
	if err := json.Unmarshal(a.texts["manifest.json"], &images); err != nil {
		return nil, errs.New(errs.NotFound, "read manifest.json: %w", err)
	}
	if len(images) != 1 {
		return nil, errs.New(errs.NotFound, "the archive has %d images instead of one", len(images))
	}
	return a.image(images[0].Config, images[0].Layers)
}

// image returns the image whose configuration and layers are these files.
func (a *archive) image(configName string, names []string) (v1.Image, error) {
	config := a.texts[path.Clean(configName)]
	parsed, err := v1.ParseConfigFile(bytes.NewReader(config))
	if err != nil {
		return nil, fmt.Errorf("read the image's configuration: %w", err)
	}
	ids := parsed.RootFS.DiffIDs
	if len(ids) != len(names) {
		return nil, fmt.Errorf("the archive has %d layers, but the image %d", len(names), len(ids))
	}
	layers := make([]v1.Layer, len(names))
	for i, name := range names {
		if layers[i], err = a.layer(name, ids[i]); err != nil {
			return nil, err
		}
	}
	return assemble(newManifest(), config, layers)
}

// archive has the files of an image's archive, each by its cleaned name.
type archive struct {
	dir    string            // the directory to which layers are written
	texts  map[string][]byte // the content of JSON files
	layers map[string]*layer // all other regular files
	links  map[string]string // the targets of links
}

func (a *archive) read(files *tar.Reader) error {
	left := int64(maxText)
	for range maxFiles {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		name := path.Clean(header.Name)
		switch header.Typeflag {
		case tar.TypeSymlink:
			a.links[name] = path.Join(path.Dir(name), header.Linkname)
		case tar.TypeLink:
			a.links[name] = path.Clean(header.Linkname)
		case tar.TypeReg:
			if err := a.add(name, header.Size, files, &left); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return fmt.Errorf("it has more than %d files", maxFiles)
}

// add adds a file, which is either a JSON text or a layer. Only the content tells them apart. Left is the number of
// bytes that texts may still have.
func (a *archive) add(name string, size int64, content io.Reader, left *int64) error {
	buffered := bufio.NewReader(content)
	start, _ := buffered.Peek(1)
	mayBeJSON := string(start) == "{" || string(start) == "["
	if mayBeJSON && size <= *left {
		text, err := io.ReadAll(buffered)
		if err != nil {
			return err
		}
		if json.Valid(text) {
			*left -= size
			a.texts[name] = text
			return nil
		}
		// It is a layer after all: a tar archive begins with the name of its first file, which can begin with a
		// bracket.
		buffered.Reset(bytes.NewReader(text))
	}
	stored, err := storeLayer(filepath.Join(a.dir, fmt.Sprintf("layer%d", len(a.layers))), buffered)
	a.layers[name] = stored
	return err
}

// layer returns a layer of the image. If a layer occurs twice, older engines write it once and add a link to it.
func (a *archive) layer(name string, id v1.Hash) (v1.Layer, error) {
	name = path.Clean(name)
	if target, ok := a.links[name]; ok {
		name = target
	}
	found, ok := a.layers[name]
	if !ok {
		return nil, errs.New(errs.NotFound, "the archive has no layer %q", name)
	}
	if found.diffID == (v1.Hash{}) {
		found.diffID = id
	}
	if found.diffID != id {
		return nil, fmt.Errorf("the content of layer %q is %s, not %s", name, found.diffID, id)
	}
	return found, nil
}
