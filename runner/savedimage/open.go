package savedimage

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"waypoint/api/checkpointpb"
	"waypoint/errs"
	"waypoint/internal/bucket/blobs"
	"waypoint/internal/chunk"
)

// Open returns an image of a checkpoint. Its layers are read when they are needed, until ctx ends.
func (b Bucket) Open(ctx context.Context, checkpointID string, saved *checkpointpb.Image) (v1.Image, error) {
	i := &image{open: func(digest string) (io.ReadCloser, error) {
		request := &checkpointpb.GetBlobRequest{CheckpointId: checkpointID, ImageDigest: saved.GetDigest(), Digest: digest}
		return b.get(ctx, request)
	}}
	var err error
	if i.rawManifest, err = i.readText(saved.GetDigest()); err != nil {
		return nil, err
	}
	if i.manifest, err = v1.ParseManifest(bytes.NewReader(i.rawManifest)); err != nil {
		return nil, fmt.Errorf("decode the manifest: %w", err)
	}
	if i.rawConfig, err = i.readText(i.manifest.Config.Digest.String()); err != nil {
		return nil, err
	}
	return partial.CompressedToImage(i)
}

// Verify reads all layers of an image that Open has returned, which makes the server check them.
func Verify(image v1.Image) error {
	layers, err := image.Layers()
	for _, layer := range layers {
		content, err := layer.Compressed()
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, content)
		if err := errors.Join(err, content.Close()); err != nil {
			return err
		}
	}
	return err
}

func (b Bucket) get(ctx context.Context, request *checkpointpb.GetBlobRequest) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancel(ctx)
	stream, err := b.API.GetBlob(ctx, request)
	if err != nil {
		cancel()
		return nil, errs.FromStatus(err)
	}
	return download{cancel: cancel, Reader: chunk.NewReader(func() ([]byte, error) {
		next, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil, io.EOF
		}
		return next.GetData(), errs.FromStatus(err)
	})}, nil
}

type download struct {
	io.Reader
	cancel context.CancelFunc
}

func (d download) Close() error {
	d.cancel()
	return nil
}

// image implements partial.CompressedImageCore.
type image struct {
	open                   func(digest string) (io.ReadCloser, error)
	manifest               *v1.Manifest
	rawManifest, rawConfig []byte
}

func (i *image) readText(digest string) ([]byte, error) {
	content, err := i.open(digest)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	return io.ReadAll(io.LimitReader(content, blobs.MaxText))
}

func (i *image) RawManifest() ([]byte, error)   { return i.rawManifest, nil }
func (i *image) RawConfigFile() ([]byte, error) { return i.rawConfig, nil }

// MediaType defaults to that of OCI, whose manifests need not name their type.
func (i *image) MediaType() (types.MediaType, error) {
	return cmp.Or(i.manifest.MediaType, types.OCIManifestSchema1), nil
}

func (i *image) LayerByDigest(digest v1.Hash) (partial.CompressedLayer, error) {
	for _, described := range append([]v1.Descriptor{i.manifest.Config}, i.manifest.Layers...) {
		if described.Digest == digest {
			return layer{i, described}, nil
		}
	}
	return nil, errs.New(errs.NotFound, "the image has no layer %s", digest)
}

// layer implements partial.CompressedLayer.
type layer struct {
	image     *image
	described v1.Descriptor
}

func (l layer) Digest() (v1.Hash, error)            { return l.described.Digest, nil }
func (l layer) Size() (int64, error)                { return l.described.Size, nil }
func (l layer) MediaType() (types.MediaType, error) { return l.described.MediaType, nil }
func (l layer) Compressed() (io.ReadCloser, error)  { return l.image.open(l.described.Digest.String()) }
