package images

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"sync"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/errs"
)

// pushLimit is how long a push may take from a blob to its manifest.
const pushLimit = time.Hour

// pushes has the blobs on which pushes rely that have not sent their manifests yet. Its lock is held during a removal.
type pushes struct {
	sync.Mutex
	blobs map[v1.Hash]time.Time
}

// rely must be called before a client hears that the registry has a blob.
func (p *pushes) rely(digest v1.Hash) {
	p.Lock()
	defer p.Unlock()
	if p.blobs == nil {
		p.blobs = map[v1.Hash]time.Time{}
	}
	maps.DeleteFunc(p.blobs, func(_ v1.Hash, since time.Time) bool { return time.Since(since) > pushLimit })
	p.blobs[digest] = time.Now()
}

// finish notes that a stored manifest keeps its blobs from now on.
func (p *pushes) finish(raw []byte) {
	p.Lock()
	defer p.Unlock()
	if m, err := parseManifest(raw); err == nil {
		for _, part := range m.parts() {
			delete(p.blobs, part.Digest)
		}
	}
}

// Stored is an image without a tag in a registry.
type Stored struct {
	Digest      string
	Labels      map[string]string // nil for an index, and if the registry has never needed the image's configuration
	WasUntagged bool              // it has lost its last tag in this removal
}

// Remove deletes the names ("repository:tag") for which isLeftTag is true, and the images without other names for which
// isLeft is true. The blobs that other images have too stay.
func (r *Registry) Remove(isLeftTag func(name string) bool, isLeft func(Stored) bool) error {
	if err := r.store.remove(isLeftTag, isLeft); err != nil {
		return errs.New(errs.Internal, "remove images from the runner's registry: %w", err)
	}
	return nil
}

func (s *store) remove(isLeftTag func(string) bool, isLeft func(Stored) bool) error {
	s.pushes.Lock()
	defer s.pushes.Unlock()
	tagged, untagged := map[v1.Hash]bool{}, map[v1.Hash]bool{}
	var tagFiles []string
	err := s.eachFile(tags, func(path string, _ fs.FileInfo) error {
		digest, name, err := readTag(path)
		switch {
		case err != nil: // The tag is being written.
		case isLeftTag(name):
			untagged[digest] = true
			tagFiles = append(tagFiles, path)
		default:
			tagged[digest] = true
		}
		return nil
	})
	if err != nil {
		return err
	}
	all, err := s.manifests()
	if err != nil {
		return err
	}
	left, needed := map[v1.Hash]bool{}, map[v1.Hash]bool{}
	for digest, m := range all {
		if !tagged[digest] && isLeft(Stored{digest.String(), s.labelsOf(m), untagged[digest]}) {
			all.mark(digest, left)
		}
	}
	for digest := range all {
		if tagged[digest] || !left[digest] {
			all.mark(digest, needed)
		}
	}
	var paths []string
	for digest := range left {
		if !needed[digest] && time.Since(s.pushes.blobs[digest]) > pushLimit {
			paths = append(paths, s.blob(digest))
		}
	}
	for _, path := range append(paths, tagFiles...) {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// manifestSet has manifests by their digests.
type manifestSet map[v1.Hash]*manifest

// mark adds a blob to a set, with all blobs that it refers to.
func (all manifestSet) mark(digest v1.Hash, set map[v1.Hash]bool) {
	if set[digest] {
		return
	}
	set[digest] = true
	if m := all[digest]; m != nil {
		for _, part := range m.parts() {
			all.mark(part.Digest, set)
		}
	}
}

// manifests finds the manifests among the blobs. Images that were pulled by their digests are listed nowhere else.
func (s *store) manifests() (manifestSet, error) {
	all := manifestSet{}
	err := s.eachFile(blobs, func(path string, info fs.FileInfo) error {
		if info.Size() > maxManifest {
			return nil
		}
		raw, err := os.ReadFile(path)
		if m, parseErr := parseManifest(raw); parseErr == nil {
			all[v1.Hash{Algorithm: "sha256", Hex: info.Name()}] = m
		}
		return err
	})
	return all, err
}

// labelsOf returns the labels of an image, or nil if they cannot be read. That does not count as a use of the image.
func (s *store) labelsOf(m *manifest) map[string]string {
	if m.Config == nil {
		return nil
	}
	file, err := os.Open(s.blob(m.Config.Digest))
	if err != nil {
		return nil
	}
	defer file.Close()
	var config v1.ConfigFile
	raw, err := readManifest(file)
	if err != nil || json.Unmarshal(raw, &config) != nil {
		return nil
	}
	return config.Config.Labels
}
