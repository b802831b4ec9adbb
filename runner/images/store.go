package images

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/errs"
	"waypoint/internal/atomicfile"
	"waypoint/internal/bulk"
)

// The folders of a store.
const (
	blobs  = "blobs"  // files with the hex digest of their content as name
	drafts = "drafts" // blobs that are not complete
	tags   = "tags"   // files with a digest and a name
)

// keepFree is how many bytes of the disk images never use, because a server may need them for its log.
const keepFree = 1 << 30

// store keeps blobs by their digest: layers, configurations and manifests. The modification time of a file says when it
// was last used.
type store struct {
	dir    string
	pushes pushes
}

func (s *store) path(elements ...string) string {
	return filepath.Join(append([]string{s.dir}, elements...)...)
}

func (s *store) blob(digest v1.Hash) string { return s.path(blobs, digest.Hex) }

// open returns a blob, and notes that it is used.
func (s *store) open(digest v1.Hash) (*os.File, error) {
	if err := s.touch(digest); err != nil {
		return nil, err
	}
	file, err := os.Open(s.blob(digest))
	return file, unreadable(digest, err)
}

// touch notes that a blob is used. It fails with errs.NotFound if there is none.
func (s *store) touch(digest v1.Hash) error {
	return unreadable(digest, os.Chtimes(s.blob(digest), time.Time{}, time.Now()))
}

func unreadable(digest v1.Hash, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return errs.New(errs.NotFound, "this registry does not have %s", digest)
	}
	return errs.New(errs.Internal, "read %s: %w", digest, err)
}

// read returns a manifest.
func (s *store) read(digest v1.Hash) ([]byte, error) {
	file, err := s.open(digest)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return readManifest(file)
}

// createDraft creates an empty file for a blob, whose name begins with the given name. The caller closes the file, and
// commits or removes it.
func (s *store) createDraft(name string) (*os.File, error) {
	file, err := os.CreateTemp(s.path(drafts), name)
	if err != nil {
		return nil, errs.New(errs.Internal, "store a part of an image: %w", err)
	}
	return file, nil
}

// writer returns a writer that adds content to a draft, and fails before the disk is full.
func (s *store) writer(draft *os.File) io.Writer {
	return &bulk.Writer{File: draft, KeepFree: keepFree}
}

// commitDraft makes a draft a blob if its content has the digest. Nobody may write to the draft any more.
func (s *store) commitDraft(draft string, digest v1.Hash) error {
	file, err := os.Open(draft)
	if err != nil {
		return errs.New(errs.Internal, "store %s: %w", digest, err)
	}
	defer file.Close()
	found, _, err := v1.SHA256(file)
	if err == nil && found != digest {
		return errs.New(errs.Invalid, "the content has the digest %s, not %s", found, digest)
	}
	if err == nil {
		err = file.Sync()
	}
	if err == nil {
		err = os.Rename(draft, s.blob(digest))
	}
	if err == nil {
		err = atomicfile.SyncDir(s.path(blobs))
	}
	if err != nil {
		return errs.New(errs.Internal, "store %s: %w", digest, err)
	}
	return nil
}

// put stores a blob that is in memory.
func (s *store) put(content []byte, digest v1.Hash) error {
	if err := atomicfile.Write(s.blob(digest), content, 0o600); err != nil {
		return errs.New(errs.Internal, "store %s: %w", digest, err)
	}
	return nil
}

// touchImage notes that an image is used, and so are those of its blobs that this store has.
func (s *store) touchImage(digest v1.Hash) error {
	read := func(digest v1.Hash) ([]byte, error) {
		raw, err := s.read(digest)
		if errs.Is(err, errs.NotFound) {
			return nil, nil // Engines pull only the image for their own architecture.
		}
		return raw, err
	}
	raw, err := read(digest)
	if raw == nil {
		return err
	}
	// A build that was not pushed names its image by the ID, which is the digest of its configuration. That lists no blobs.
	if _, err := parseManifest(raw); err != nil {
		return nil
	}
	return walk(raw, func(part v1.Hash) error {
		if err := s.touch(part); !errs.Is(err, errs.NotFound) {
			return err
		}
		return nil
	}, read)
}

// tagFile returns the file for a name of the form "repository:tag". The file is named after a hash, because the name
// can be too long for a file.
func (s *store) tagFile(name string) string {
	sum := sha256.Sum256([]byte(name))
	return s.path(tags, hex.EncodeToString(sum[:]))
}

// tag gives an image a name.
func (s *store) tag(name string, digest v1.Hash) error {
	if err := atomicfile.Write(s.tagFile(name), []byte(digest.String()+" "+name), 0o600); err != nil {
		return errs.New(errs.Internal, "store a tag: %w", err)
	}
	return nil
}

// tagged returns the digest of the image with a name.
func (s *store) tagged(name string) (v1.Hash, error) {
	digest, _, err := readTag(s.tagFile(name))
	if errors.Is(err, fs.ErrNotExist) {
		return digest, errs.New(errs.NotFound,
			"this registry does not have %s: use the digest for an image of another machine", name)
	}
	return digest, err
}

// listTags returns the tags of a repository, sorted.
func (s *store) listTags(repository string) ([]string, error) {
	entries, err := os.ReadDir(s.path(tags))
	if err != nil {
		return nil, errs.New(errs.Internal, "list tags: %w", err)
	}
	var list []string
	for _, entry := range entries {
		path := s.path(tags, entry.Name())
		_, name, err := readTag(path)
		if err != nil || path != s.tagFile(name) {
			continue // The file is a tag that is being written or deleted.
		}
		if tag, ok := strings.CutPrefix(name, repository+":"); ok {
			list = append(list, tag)
		}
	}
	slices.Sort(list)
	return list, nil
}

func readTag(path string) (digest v1.Hash, name string, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return v1.Hash{}, "", err
	}
	first, name, _ := strings.Cut(string(text), " ")
	digest, err = v1.NewHash(first)
	return digest, name, err
}
