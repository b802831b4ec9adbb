package images

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/api/imagepb"
	"waypoint/errs"
	"waypoint/internal/resume"
)

const (
	partSize = 64 << 10 // bytes
	// copySign is the time between two signs that an image is still being copied.
	copySign = 5 * time.Second
)

// provide answers requests of other registries, one at a time, until ctx ends. Copies are whole
// images that this registry is to fetch.
func (c *cluster) provide(ctx context.Context, copies bool) error {
	policy := resume.Policy{MinPause: retryMin, MaxPause: retryMax, Retry: func(err error) bool {
		c.logger.Debug("offering images again after an interruption", "error", err)
		return true
	}}
	_ = policy.Run(ctx, func(ctx context.Context, progress func()) error { return c.answerAll(ctx, copies, progress) })
	return nil
}

// answerAll answers the requests of one stream. It returns why that has ended.
func (c *cluster) answerAll(ctx context.Context, copies bool, progress func()) error {
	stream, err := c.api.Provide(ctx)
	if err != nil {
		return err
	}
	// If Send fails, Recv returns the reason.
	_ = stream.Send(&imagepb.Offer{Registry: c.registry, Copies: copies})
	for {
		req, err := stream.Recv()
		if err != nil {
			return err
		}
		progress()
		send := func(part *imagepb.Part) error { return stream.Send(&imagepb.Offer{Part: part}) }
		answer := c.sendBlob
		if copies {
			answer = c.copyHere
		}
		_ = stream.Send(&imagepb.Offer{End: true, Error: errs.ToProto(answer(ctx, req, send))})
	}
}

// sendBlob sends a blob of this registry.
func (c *cluster) sendBlob(_ context.Context, req *imagepb.Request, send func(*imagepb.Part) error) error {
	digest, err := parseDigest(req.GetDigest())
	if err != nil {
		return err
	}
	file, err := c.store.open(digest)
	if err != nil {
		return err
	}
	defer file.Close()
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	if err := send(&imagepb.Part{Size: uint64(size)}); err != nil {
		return err
	}
	offset := int64(req.GetOffset())
	for content := io.NewSectionReader(file, offset, size-offset); ; {
		data := make([]byte, partSize) // a sent message must not change
		n, err := content.Read(data)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = send(&imagepb.Part{Data: data[:n]})
		}
		if err != nil {
			return err
		}
	}
}

// copyHere fetches an image with all that belongs to it.
func (c *cluster) copyHere(ctx context.Context, req *imagepb.Request, send func(*imagepb.Part) error) error {
	digest, err := parseDigest(req.GetDigest())
	if err != nil {
		return err
	}
	manifest, err := c.manifest(ctx, digest)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var working sync.WaitGroup
	defer working.Wait()
	defer cancel()
	done := make(chan error, 1)
	working.Go(func() {
		err := c.complete(ctx, manifest)
		if err == nil && req.GetName() != "" {
			err = c.store.tag(req.GetName(), digest)
		}
		done <- err
	})
	tick := time.NewTicker(copySign)
	defer tick.Stop()
	for {
		if err := send(&imagepb.Part{}); err != nil {
			return err
		}
		select {
		case err := <-done:
			return err
		case <-tick.C:
		}
	}
}

func parseDigest(text string) (v1.Hash, error) {
	digest, err := v1.NewHash(text)
	if err != nil || digest.Algorithm != "sha256" {
		return v1.Hash{}, errs.New(errs.Invalid, "%.100q is not a SHA-256 digest", text)
	}
	return digest, nil
}
