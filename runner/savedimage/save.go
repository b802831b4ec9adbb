// Package savedimage copies container images into the cluster's bucket and reads them there, through a server. It must
// not know which images a workspace needs, or where they come from.
package savedimage

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/static"

	"waypoint/api/checkpointpb"
	"waypoint/errs"
	"waypoint/internal/chunk"
)

// Bucket is the cluster's bucket as a job reaches it.
type Bucket struct {
	API checkpointpb.SavedImageServiceClient
}

// Save sends the blobs of an image that the bucket lacks. The manifest goes last.
func (b Bucket) Save(ctx context.Context, name string, image v1.Image) (*checkpointpb.Image, error) {
	layers, layersErr := image.Layers()
	config, configErr := image.ConfigFile()
	configBlob, blobErr := partial.ConfigLayer(image)
	manifest, manifestErr := image.RawManifest()
	digest, digestErr := image.Digest()
	if err := errors.Join(layersErr, configErr, blobErr, manifestErr, digestErr); err != nil {
		return nil, fmt.Errorf("read image %s: %w", name, err)
	}
	saved := &checkpointpb.Image{Name: name, Digest: digest.String(), Arch: config.Architecture}
	for _, blob := range append(layers, configBlob, static.NewLayer(manifest, "")) {
		described, err := partial.Descriptor(blob)
		if err == nil {
			err = b.put(ctx, described, blob)
		}
		if err != nil {
			return nil, fmt.Errorf("save image %s: %w", name, err)
		}
		saved.Bytes += uint64(described.Size)
	}
	return saved, nil
}

// Try writes a tiny blob, which the servers delete with the unused layers. Each has its own content, and so its own name,
// because a bucket with a lock lets nobody overwrite an object.
func (b Bucket) Try(ctx context.Context) error {
	blob := static.NewLayer([]byte(rand.Text()), "")
	described, err := partial.Descriptor(blob)
	if err != nil {
		return err
	}
	return b.put(ctx, described, blob)
}

func (b Bucket) put(ctx context.Context, described *v1.Descriptor, blob v1.Layer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := b.API.PutBlob(ctx)
	if err != nil {
		return errs.FromStatus(err)
	}
	header := &checkpointpb.Blob{Digest: described.Digest.String(), Size: described.Size}
	_ = stream.Send(&checkpointpb.PutBlobRequest{Blob: header}) // Recv returns the cause of a failure.
	if answer, err := stream.Recv(); err != nil || answer.GetStored() {
		return errs.FromStatus(err)
	}
	content, err := blob.Compressed()
	if err != nil {
		return err
	}
	defer content.Close()
	send := func(data []byte) error { return stream.Send(&checkpointpb.PutBlobRequest{Data: data}) }
	if _, err := io.Copy(chunk.Writer(send), content); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	_ = stream.CloseSend()
	_, err = stream.Recv()
	return errs.FromStatus(err)
}
