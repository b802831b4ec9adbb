package journal

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"waypoint/internal/bucket"
	"waypoint/internal/task"
)

const (
	// maxDownloads is how many objects all readers together check at a time.
	maxDownloads = 4 * readAhead
	// An object of up to smallObject bytes is read whole, and kept for keptFor as long as all have at most maxKept bytes.
	smallObject = 2 << 20
	maxKept     = 64 << 20
	keptFor     = 10 * time.Minute
)

// Downloads is what the readers of all journals share. With it, the plan of a restore and the replays of its volumes
// download a small entry only once. Readers take turns for each object, so a long search holds up no other.
type Downloads struct {
	slots chan struct{}

	mu    sync.Mutex
	kept  map[bucket.Object][]byte // decrypted
	bytes int
}

// NewDownloads returns Downloads that have kept nothing.
func NewDownloads() *Downloads {
	return &Downloads{slots: make(chan struct{}, maxDownloads), kept: map[bucket.Object][]byte{}}
}

// each calls read for the numbers below a count at the same time, as far as there are slots. The receiver may be nil.
func (d *Downloads) each(ctx context.Context, count int, read func(int) error) []error {
	failures := make([]error, count)
	var reading task.WaitGroup
	for i := range count {
		reading.Go(func() {
			if d != nil {
				select {
				case d.slots <- struct{}{}:
					defer func() { <-d.slots }()
				case <-ctx.Done():
				}
			}
			failures[i] = read(i)
		})
	}
	reading.Wait()
	return failures
}

func (d *Downloads) find(object bucket.Object) []byte {
	if d == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.kept[object]
}

func (d *Downloads) keep(object bucket.Object, content []byte) {
	if d == nil || object.ETag == "" {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.kept[object] != nil || d.bytes+cap(content) > maxKept {
		return
	}
	d.kept[object] = content
	d.bytes += cap(content)
	time.AfterFunc(keptFor, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.kept, object)
		d.bytes -= cap(content)
	})
}

// fetchSmall returns the content of an object if a list has shown that it is small, and otherwise nil.
func (j Journal) fetchSmall(ctx context.Context, name fmt.Stringer) ([]byte, error) {
	object, isListed := j.listed[name.String()]
	if !isListed || object.Size > smallObject {
		return nil, nil
	}
	if content := j.Downloads.find(object); content != nil {
		return content, nil
	}
	body, err := j.Client.Get(ctx, object.Name)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	content, err := io.ReadAll(io.LimitReader(body, smallObject))
	if err != nil {
		return nil, err
	}
	j.Downloads.keep(object, content)
	return content, nil
}
