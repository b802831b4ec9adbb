package images

import (
	"context"
	"io"
	"os"
	"sync"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/api/imagepb"
	"waypoint/errs"
)

// download is a blob on its way from another registry. Only one goroutine writes its fields.
type download struct {
	digest v1.Hash

	mu      sync.Mutex
	changed chan struct{} // is closed and replaced at each change
	file    string        // the path of the draft with the bytes that have arrived; "" until the size is known
	size    int64         // the length of the whole blob
	written int64         // how many bytes have arrived
	ended   bool          // the download has ended; if err is nil, the blob is in the store
	err     error
}

// update applies a change under the lock, and wakes all callers of wait.
func (d *download) update(change func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
	close(d.changed)
	d.changed = make(chan struct{})
}

// wait returns when enough returns true or the download has ended. It calls enough under the lock.
func (d *download) wait(ctx context.Context, enough func() bool) error {
	for {
		d.mu.Lock()
		done := enough() || d.ended
		err := d.err
		changed := d.changed
		d.mu.Unlock()
		if done {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// add writes a part to the file.
func (d *download) add(part *imagepb.Part, file string, to io.Writer) error {
	if d.file == "" {
		d.update(func() {
			d.file = file
			d.size = int64(part.GetSize())
		})
	}
	if int64(len(part.GetData())) > d.size-d.written {
		return errs.New(errs.Invalid, "%s is longer than the %d bytes that were announced", d.digest, d.size)
	}
	n, err := to.Write(part.GetData())
	d.update(func() { d.written += int64(n) })
	return err
}

// reader reads a blob while it is downloaded.
type reader struct {
	ctx      context.Context
	download *download
	file     *os.File
	offset   int64
}

// Read implements io.Reader.
func (r *reader) Read(p []byte) (int, error) {
	d := r.download
	var available int64
	err := d.wait(r.ctx, func() bool {
		available = d.written - r.offset
		return available > 0 || d.written == d.size
	})
	if err != nil {
		return 0, err
	}
	if available <= 0 {
		return 0, io.EOF
	}
	n, err := r.file.ReadAt(p[:min(int64(len(p)), available)], r.offset)
	r.offset += int64(n)
	return n, err
}

// Seek implements io.Seeker.
func (r *reader) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += r.offset
	case io.SeekEnd:
		offset += r.download.size
	}
	if offset < 0 {
		return 0, os.ErrInvalid
	}
	r.offset = offset
	return offset, nil
}

// Close implements io.Closer.
func (r *reader) Close() error { return r.file.Close() }
