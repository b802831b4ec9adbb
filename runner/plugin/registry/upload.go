package registry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"waypoint/errs"
)

// progressPause is the time between two lines about the progress of an upload.
const progressPause = 5 * time.Second

// upload pushes an image or an index and returns its digest. It sends only the layers that the registry lacks.
// For layers that the registry has in other repositories, it asks the registry to take them from there.
func (e endpoint) upload(
	ctx context.Context, target name.Tag, content remote.Taggable, output io.Writer,
) (string, error) {
	sent := &meter{next: e.transport()}
	atEndpoint, options, err := e.open(ctx, target, sent)
	if err != nil {
		return "", err
	}
	fmt.Fprintf(output, "push %s\n", target)
	// The library's own progress reports are not used, because they cause a panic if a registry answers too early.
	stopReports := sent.report(output, progressPause)
	defer stopReports()
	if err := remote.Push(atEndpoint, content, options...); err != nil {
		return "", e.explainPush(ctx, target, err)
	}
	digest, err := partial.Digest(content)
	return digest.String(), err
}

// explainPush is like explain, for a push. If the repository is missing, Amazon ECR closes the connection of an upload
// without an answer. ECR does give the reason in its answer to a pull, so explainPush tries a pull.
func (e endpoint) explainPush(ctx context.Context, target name.Tag, err error) error {
	explained := explain(ctx, "push", target, err)
	if !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
		return explained
	}
	_, err = e.get(ctx, target, v1.Platform{})
	refused, ok := errors.AsType[*transport.Error](err)
	if ok && len(refused.Errors) > 0 && refused.Errors[0].Code == transport.NameUnknownErrorCode {
		return errs.New(errs.Invalid, "%w; %s; %s", explained, readable(err), repositoryRemedy)
	}
	return explained
}

// meter counts the bytes that requests send.
type meter struct {
	next  http.RoundTripper
	bytes atomic.Int64
}

// RoundTrip implements http.RoundTripper.
func (m *meter) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Body != nil && req.Body != http.NoBody {
		req = req.Clone(req.Context())
		req.Body = &meteredBody{req.Body, &m.bytes}
	}
	return m.next.RoundTrip(req)
}

type meteredBody struct {
	io.ReadCloser
	bytes *atomic.Int64
}

func (b *meteredBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.bytes.Add(int64(n))
	return n, err
}

// report writes how much has been sent, from time to time, until stop is called.
func (m *meter) report(output io.Writer, pause time.Duration) (stop func()) {
	done := make(chan struct{})
	ticker := time.NewTicker(pause)
	var tasks sync.WaitGroup
	tasks.Go(func() {
		var last int64
		for {
			select {
			case <-done:
				return
			case <-ticker.C:
			}
			if now := m.bytes.Load(); now != last {
				fmt.Fprintf(output, "%.1f MB sent\n", float64(now)/1e6)
				last = now
			}
		}
	})
	return func() {
		ticker.Stop()
		close(done)
		tasks.Wait()
	}
}
