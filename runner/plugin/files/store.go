package files

import (
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"waypoint/internal/ids"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
)

// kept is how many archives of an app are kept: the newest, and others to deploy them later.
const kept = 3

const suffix = ".tar"

// store is the directory with the archives of an app. Their names begin with the time.
type store string

func newStore(dir string, app plugin.App) store {
	return store(filepath.Join(dir, url.PathEscape(image.BuildID(app))))
}

// workDir returns an empty directory for the layers of an image. An app has one build at a time,
// so that what is there was left by one that was killed.
func (s store) workDir() (string, error) {
	dir := filepath.Join(string(s), "work")
	if err := os.RemoveAll(dir); err != nil {
		return "", err
	}
	return dir, os.MkdirAll(dir, 0o700)
}

// newest returns the image in the newest archive, with its layers in dir; nil if it cannot
// be read.
func (s store) newest(dir string) v1.Image {
	archives := s.list()
	if len(archives) == 0 {
		return nil
	}
	file, err := os.Open(archives[0])
	if err != nil {
		return nil
	}
	defer file.Close()
	found, err := image.FromArchive(file, dir)
	if err != nil {
		return nil
	}
	return found
}

// add writes an archive and removes old ones. It returns its path and its size in bytes.
func (s store) add(dir string, target name.Tag, made v1.Image) (path string, size int64, err error) {
	temporary := filepath.Join(dir, "archive")
	if err := tarball.WriteToFile(temporary, target, made); err != nil {
		return "", 0, err
	}
	info, err := os.Stat(temporary)
	if err != nil {
		return "", 0, err
	}
	path = filepath.Join(string(s), ids.New()+suffix)
	if err := os.Rename(temporary, path); err != nil {
		return "", 0, err
	}
	archives := s.list()
	for _, old := range archives[min(len(archives), kept):] {
		if err := os.Remove(old); err != nil {
			return "", 0, err
		}
	}
	return path, info.Size(), nil
}

// list returns the paths of the archives, the newest first.
func (s store) list() []string {
	entries, err := os.ReadDir(string(s))
	if err != nil {
		return nil
	}
	var archives []string
	for _, entry := range slices.Backward(entries) {
		if strings.HasSuffix(entry.Name(), suffix) {
			archives = append(archives, filepath.Join(string(s), entry.Name()))
		}
	}
	return archives
}
