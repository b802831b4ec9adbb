package images

import (
	"context"
	"io"
	"os"
	"sync"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/hashicorp/go-hclog"

	"waypoint/api/imagepb"
	"waypoint/errs"
	"waypoint/internal/resume"
)

const (
	retryMin = 100 * time.Millisecond
	retryMax = 5 * time.Second
	// giveUp is how long a download goes on without progress. A registry whose node has died is
	// back after less than 20 s.
	giveUp = time.Minute
)

// cluster is the registries of the cluster: the store of this one, and the way to the others.
type cluster struct {
	registry string // ID of this registry
	api      imagepb.ImageServiceClient
	store    *store
	logger   hclog.Logger
	ctx      context.Context // of downloads, which outlive the requests that have started them
	tasks    sync.WaitGroup  // the downloads

	mu        sync.Mutex
	downloads map[v1.Hash]*download
}

// open returns a blob, which may still be on its way from another registry. ctx is for all that the
// caller does with it.
func (c *cluster) open(ctx context.Context, digest v1.Hash) (io.ReadSeekCloser, error) {
	file, err := c.store.open(digest)
	if !errs.Is(err, errs.NotFound) {
		return file, err
	}
	d := c.download(digest)
	if err := d.wait(ctx, func() bool { return d.file != "" }); err != nil {
		return nil, err
	}
	if file, err = os.Open(d.file); err != nil {
		file, err = c.store.open(digest) // it has just been completed
	}
	if err != nil {
		return nil, err
	}
	return &reader{ctx: ctx, download: d, file: file}, nil
}

// fetch returns when a blob is in the store.
func (c *cluster) fetch(ctx context.Context, digest v1.Hash) error {
	err := c.store.touch(digest)
	if !errs.Is(err, errs.NotFound) {
		return err
	}
	return c.download(digest).wait(ctx, func() bool { return false })
}

// manifest returns a manifest, which is in the store then.
func (c *cluster) manifest(ctx context.Context, digest v1.Hash) ([]byte, error) {
	if err := c.fetch(ctx, digest); err != nil {
		return nil, err
	}
	return c.store.read(digest)
}

// complete fetches what belongs to an image and is missing in the store.
func (c *cluster) complete(ctx context.Context, manifest []byte) error {
	return walk(manifest, func(digest v1.Hash) error { return c.fetch(ctx, digest) }, c.store.read)
}

// copy makes another registry fetch an image, which gets the name there too unless it is "". It
// fails with errs.NotFound if there is no other registry.
func (c *cluster) copy(ctx context.Context, digest v1.Hash, name string) error {
	policy := resume.Policy{MinPause: retryMin, MaxPause: retryMax, Limit: giveUp, Retry: interruption}
	return policy.Run(ctx, func(ctx context.Context, _ func()) error {
		stream, err := c.api.Copy(ctx, &imagepb.Request{Digest: digest.String(), Registry: c.registry, Name: name})
		if err != nil {
			return err
		}
		return resume.Each(stream.Recv, func(*imagepb.Part) error { return nil })
	})
}

// interruption reports whether another try may succeed.
func interruption(err error) bool {
	return errs.Is(err, errs.Unavailable) || errs.Is(err, errs.Conflict)
}

// download returns the download of a blob, and starts it if necessary.
func (c *cluster) download(digest v1.Hash) *download {
	c.mu.Lock()
	defer c.mu.Unlock()
	d := c.downloads[digest]
	if d == nil {
		d = &download{digest: digest, changed: make(chan struct{})}
		if c.store.touch(digest) == nil { // another download has just ended
			d.ended = true
			return d
		}
		c.downloads[digest] = d
		c.tasks.Go(func() {
			err := c.run(d)
			c.mu.Lock()
			delete(c.downloads, digest)
			c.mu.Unlock()
			d.update(func() { d.ended, d.err = true, err })
		})
	}
	return d
}

// run downloads a blob. If the registry that sends it fails, another one sends the rest.
func (c *cluster) run(d *download) error {
	file, err := c.store.draft("download-")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name()) // fails if it was kept
	defer file.Close()
	to := c.store.writer(file)
	policy := resume.Policy{MinPause: retryMin, MaxPause: retryMax, Limit: giveUp, Retry: func(err error) bool {
		c.logger.Debug("a download was interrupted", "digest", d.digest, "bytes", d.written, "error", err)
		return interruption(err) || errs.Is(err, errs.NotFound) && d.written > 0
	}}
	err = policy.Run(c.ctx, func(ctx context.Context, progress func()) error {
		before := d.written
		err := c.receive(ctx, d, file, to)
		if d.written > before {
			progress()
		}
		return err
	})
	if err != nil {
		return err
	}
	return c.store.keep(file.Name(), d.digest)
}

// receive receives what is missing of a blob.
func (c *cluster) receive(ctx context.Context, d *download, file *os.File, to io.Writer) error {
	stream, err := c.api.Get(ctx, &imagepb.Request{Digest: d.digest.String(), Offset: uint64(d.written), Registry: c.registry})
	if err != nil {
		return err
	}
	err = resume.Each(stream.Recv, func(part *imagepb.Part) error { return d.add(part, file.Name(), to) })
	if err == nil && d.written != d.size {
		return errs.New(errs.Conflict, "%s ended after %d of %d bytes", d.digest, d.written, d.size)
	}
	return err
}
