// Package blobs keeps container images in the cluster's bucket. Each manifest, configuration and layer is one encrypted
// object, which is named after its digest. The package must not know where images come from, or who may read them.
package blobs

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"path"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/api/checkpointpb"
	"waypoint/errs"
	"waypoint/internal/bucket"
)

// MaxText is the size of the largest manifest or configuration, in bytes.
const MaxText = 8 << 20

// Store is the images in one cluster's folder.
type Store struct {
	Client *bucket.Client
	Folder string
}

// ParseDigest returns the digest in a text such as "sha256:HEX".
func ParseDigest(text string) (v1.Hash, error) {
	digest, err := v1.NewHash(text)
	if err != nil || digest.Algorithm != "sha256" {
		return v1.Hash{}, errs.New(errs.Invalid, "%.100q is not a SHA-256 digest", text)
	}
	return digest, nil
}

func (s Store) dir() string { return path.Join(s.Folder, "images", "sha256") }

func (s Store) name(digest v1.Hash) string { return path.Join(s.dir(), digest.Hex) }

// Find returns an error of the kind errs.NotFound if a blob is missing, or too short for its size in bytes.
func (s Store) Find(ctx context.Context, digest v1.Hash, size int64) error {
	object, err := s.Client.Stat(ctx, s.name(digest))
	if err != nil {
		return err
	}
	return checkSize(object, size)
}

func checkSize(object bucket.Object, size int64) error {
	if object.Size <= size { // Encryption makes it longer.
		return errs.New(errs.NotFound, "the object %s has only %d of %d bytes", object.Name, object.Size, size)
	}
	return nil
}

// Verify reads a blob, and returns an error unless it is sound.
func (s Store) Verify(ctx context.Context, digest v1.Hash) error {
	content, err := s.Get(ctx, digest)
	if err != nil {
		return err
	}
	defer content.Close()
	_, err = io.Copy(io.Discard, content)
	return err
}

// Put stores a blob. It stores nothing if the content has another digest.
func (s Store) Put(ctx context.Context, digest v1.Hash, content io.Reader) error {
	mismatch := errs.New(errs.Invalid, "the data does not have the digest %s", digest)
	return s.Client.Put(ctx, s.name(digest), &verifier{io.NopCloser(content), sha256.New(), digest, mismatch})
}

// Get opens a blob. The content is sound only once a read has returned io.EOF.
func (s Store) Get(ctx context.Context, digest v1.Hash) (io.ReadCloser, error) {
	content, err := s.Client.Get(ctx, s.name(digest))
	if err != nil {
		return nil, err
	}
	mismatch := errs.New(errs.Invalid, "read %s: %w", s.name(digest), bucket.ErrDamaged)
	return &verifier{content, sha256.New(), digest, mismatch}, nil
}

// Delete deletes a blob.
func (s Store) Delete(ctx context.Context, digest v1.Hash) error {
	return s.Client.Delete(ctx, s.name(digest))
}

// verifier ends with an error instead of io.EOF if its content has another digest.
type verifier struct {
	io.ReadCloser
	sum      hash.Hash
	want     v1.Hash
	mismatch error
}

func (v *verifier) Read(p []byte) (int, error) {
	n, err := v.ReadCloser.Read(p)
	v.sum.Write(p[:n])
	if errors.Is(err, io.EOF) && hex.EncodeToString(v.sum.Sum(nil)) != v.want.Hex {
		return n, v.mismatch
	}
	return n, err
}

// Parts returns the blobs of the image with a digest: its manifest, its configuration and its layers.
func (s Store) Parts(ctx context.Context, image string) ([]v1.Descriptor, error) {
	digest, err := ParseDigest(image)
	if err != nil {
		return nil, err
	}
	content, err := s.Get(ctx, digest)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	manifest, err := v1.ParseManifest(io.LimitReader(content, MaxText))
	if err == nil {
		_, err = io.Copy(io.Discard, io.LimitReader(content, MaxText)) // This checks the digest.
	}
	if err != nil {
		return nil, fmt.Errorf("read the manifest: %w", err)
	}
	return append([]v1.Descriptor{{Digest: digest}, manifest.Config}, manifest.Layers...), nil
}

// Check returns an error that names the first missing blob of an image. It reads no layer.
func (s Store) Check(ctx context.Context, image *checkpointpb.Image) error {
	parts, err := s.Parts(ctx, image.GetDigest())
	for i := 0; err == nil && i < len(parts); i++ {
		err = s.Find(ctx, parts[i].Digest, parts[i].Size)
	}
	if err != nil {
		return fmt.Errorf("image %s: %w", image.GetName(), err)
	}
	return nil
}

// Listing has the sizes of all blobs, so that many images are checked with few requests.
type Listing struct {
	store Store
	sizes map[string]int64
}

// List lists the blobs.
func (s Store) List(ctx context.Context) (*Listing, error) {
	l := &Listing{store: s, sizes: map[string]int64{}}
	for object, err := range s.Client.List(ctx, s.dir()) {
		if err != nil {
			return nil, err
		}
		l.sizes[object.Name] = object.Size
	}
	return l, nil
}

// Check is like Store.Check, for the image with a digest.
func (l *Listing) Check(ctx context.Context, image string) error {
	parts, err := l.store.Parts(ctx, image)
	for i := 0; err == nil && i < len(parts); i++ {
		name := l.store.name(parts[i].Digest)
		err = checkSize(bucket.Object{Name: name, Size: l.sizes[name]}, parts[i].Size)
	}
	return err
}

// Unused returns the blobs that belong to none of the images with these digests.
func (s Store) Unused(ctx context.Context, images []string) (unused []v1.Hash, err error) {
	isUsed := map[v1.Hash]bool{}
	for _, image := range images {
		parts, err := s.Parts(ctx, image)
		if err != nil {
			return nil, err // Any blob may belong to this image.
		}
		for _, part := range parts {
			isUsed[part.Digest] = true
		}
	}
	for object, err := range s.Client.List(ctx, s.dir()) {
		if err != nil {
			return nil, err
		}
		digest, err := ParseDigest("sha256:" + path.Base(object.Name))
		if err == nil && !isUsed[digest] {
			unused = append(unused, digest)
		}
	}
	return unused, nil
}
