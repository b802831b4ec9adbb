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
	partSize = 64 << 10 // how many bytes of a blob one message has
	// copyHeartbeat is the time between two messages that say that an image is still being copied.
	copyHeartbeat = 5 * time.Second
)

// home is the node to which the runner is attached. The zero value knows none.
type home struct {
	mu   sync.Mutex
	addr string
	left chan struct{} // is closed when the runner has another node
}

// UseNode tells the registry to which node the runner has attached. The registry then offers its images there too,
// because the former node may still answer pings although it cannot pass anything on.
func (r *Registry) UseNode(addr string) {
	h := &r.home
	h.mu.Lock()
	defer h.mu.Unlock()

	if h.addr != addr && h.left != nil {
		close(h.left)
		h.left = nil
	}
	h.addr = addr
}

func (h *home) whenLeft() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.left == nil {
		h.left = make(chan struct{})
	}
	return h.left
}

// provide answers the requests of other registries, one at a time, until ctx ends. With copies, these are requests to
// fetch a whole image. Otherwise they are requests to send a blob.
func (c *cluster) provide(ctx context.Context, copies bool) error {
	policy := resume.Policy{MinPause: retryMin, MaxPause: retryMax, Retry: func(err error) bool {
		c.logger.Debug("offering images again after an interruption", "error", err)
		return true
	}}
	_ = policy.Run(ctx, func(ctx context.Context, progress func()) error { return c.answerAll(ctx, copies, progress) })
	return nil
}

// answerAll answers the requests of one stream, and returns why the stream has ended.
func (c *cluster) answerAll(ctx context.Context, copies bool, progress func()) error {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()

	var answering sync.Mutex
	left := c.home.whenLeft()
	watching.Go(func() {
		select {
		case <-left:
			answering.Lock() // A copy that has begun may be minutes of work.
			defer answering.Unlock()
			cancel()
		case <-ctx.Done():
		}
	})

	stream, err := c.api.Provide(ctx)
	if err != nil {
		return err
	}
	answer := c.sendBlob
	if copies {
		answer = c.copyHere
	}
	send := func(part *imagepb.Part) error { return stream.Send(&imagepb.Offer{Part: part}) }
	// If Send fails, Recv returns the reason.
	_ = stream.Send(&imagepb.Offer{Registry: c.registryID, Copies: copies})
	for {
		req, err := stream.Recv()
		if err != nil {
			return err
		}
		progress()

		answering.Lock()
		failure := answer(ctx, req, send)
		_ = stream.Send(&imagepb.Offer{End: true, Error: errs.ToProto(failure)})
		answering.Unlock()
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
	content := io.NewSectionReader(file, offset, size-offset)
	for {
		data := make([]byte, partSize) // A message must not change after it has been sent.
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
		err := c.fetchParts(ctx, manifest)
		if err == nil && req.GetName() != "" {
			err = c.store.tag(req.GetName(), digest)
		}
		done <- err
	})
	tick := time.NewTicker(copyHeartbeat)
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
