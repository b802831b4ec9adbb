package files

import (
	"errors"
	"io"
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

// keptArchives is how many archives of an app are kept. Those before the newest can still be deployed.
const keptArchives = 3

const suffix = ".tar"

// store is the directory with the archives of an app. The names of the archives begin with the time of their build.
type store string

func newStore(dir string, app plugin.App) store {
	return store(filepath.Join(dir, url.PathEscape(image.BuildID(app))))
}

// workDir returns an empty directory for the layers of an image. An app has one build at a time, so anything that is in
// the directory was left by a build that was killed.
func (s store) workDir() (string, error) {
	dir := filepath.Join(string(s), "work")
	if err := os.RemoveAll(dir); err != nil {
		return "", err
	}
	return dir, os.MkdirAll(dir, 0o700)
}

// newest returns the image in the newest archive, with its layers in dir. It returns nil if the archive cannot be read.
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

// add writes an image to a new archive, by way of the directory dir, and removes old archives. It returns the path of
// the new archive and its size in bytes.
func (s store) add(dir string, target name.Tag, image v1.Image) (path string, size int64, err error) {
	temporary := filepath.Join(dir, "archive")
	if err := tarball.WriteToFile(temporary, target, image); err != nil {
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
	for _, old := range archives[min(len(archives), keptArchives):] {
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

// RemoveArchives removes, from a Builder's StateDir, the archives of a project for which isLeft is true. It gets the
// image.BuildID and the name of each image. The directories of the app's workspace go too, unless an archive stays.
func RemoveArchives(dir string, app plugin.App, isLeft func(buildID, name string) bool) (removed int, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	for _, entry := range entries {
		id, _ := url.PathUnescape(entry.Name()) // Another name has no project.
		project, workspace := image.ParseBuildID(id)
		if project != app.Project {
			continue
		}
		s := store(filepath.Join(dir, entry.Name()))
		for _, archive := range s.list() {
			if isLeft(id, nameIn(archive)) {
				err = errors.Join(err, os.Remove(archive))
				removed++
			}
		}
		if workspace == app.Workspace && len(s.list()) == 0 {
			err = errors.Join(err, os.RemoveAll(string(s)))
		}
	}
	return removed, err
}

// nameIn returns the name of the image in an archive, or "" if the archive is damaged.
func nameIn(archive string) string {
	manifest, err := tarball.LoadManifest(func() (io.ReadCloser, error) { return os.Open(archive) })
	if err != nil || len(manifest) == 0 || len(manifest[0].RepoTags) == 0 {
		return ""
	}
	return manifest[0].RepoTags[0]
}
