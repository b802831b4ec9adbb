package engine

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/moby/moby/client"
)

// File is a regular file for a container or an image.
type File struct {
	Name    string // without a directory
	Mode    int64
	Content []byte
}

func (f File) archive() (io.Reader, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	headerErr := w.WriteHeader(&tar.Header{Name: f.Name, Mode: f.Mode, Size: int64(len(f.Content))})
	_, writeErr := w.Write(f.Content)
	return &archive, errors.Join(headerErr, writeErr, w.Close())
}

// copyTo writes the file to an existing directory of a container.
func (f File) copyTo(ctx context.Context, e *Engine, id, dir string) error {
	archive, err := f.archive()
	if err != nil {
		return err
	}
	_, err = e.CopyToContainer(ctx, id, client.CopyToContainerOptions{DestinationPath: dir, Content: archive})
	return err
}

// Import makes an image that has only the file, in its root. The changes are instructions of a Dockerfile.
func (f File) Import(ctx context.Context, e *Engine, name string, changes ...string) error {
	archive, err := f.archive()
	if err != nil {
		return err
	}
	return ImportArchive(ctx, e, archive, name, changes...)
}

// Provide is like Import, but keeps an image that has only this very file already. It returns the image's ID, because a
// build could give the name to another image.
func (f File) Provide(ctx context.Context, e *Engine, name string) (string, error) {
	archive, err := f.archive()
	if err != nil {
		return "", err
	}
	hash := sha256.New()
	_, _ = io.Copy(hash, archive) // Both are in memory.
	layers := []string{fmt.Sprintf("sha256:%x", hash.Sum(nil))}
	old, err := e.ImageInspect(ctx, name)
	if err == nil && slices.Equal(old.RootFS.Layers, layers) {
		return old.ID, nil
	}
	if err := f.Import(ctx, e, name); err != nil {
		return "", err
	}
	if len(old.RepoTags) == 1 {
		_, _ = e.ImageRemove(ctx, old.ID, client.ImageRemoveOptions{}) // A container may still use it.
	}
	made, err := e.ImageInspect(ctx, name)
	if err == nil && !slices.Equal(made.RootFS.Layers, layers) {
		err = fmt.Errorf("another program has replaced the image %s", name)
	}
	return made.ID, err
}

// ImportArchive is like File.Import, for all files of a tar archive.
func ImportArchive(ctx context.Context, e *Engine, archive io.Reader, name string, changes ...string) error {
	source := client.ImageImportSource{Source: archive, SourceName: "-"}
	answer, err := e.ImageImport(ctx, source, name, client.ImageImportOptions{Changes: changes})
	if err != nil {
		return err
	}
	defer answer.Close()
	_, err = io.Copy(io.Discard, answer)
	return err
}
