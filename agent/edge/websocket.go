package edge

import (
	"context"
	"io"
	"net"
	"sync"

	"waypoint/internal/task"
)

// heldSocket is a connection to an app that has switched protocols, usually to WebSocket. What the app sends waits for
// copies. The proxy reads in a goroutine that can outlive the request, so Close waits until no Read uses the exchange.
type heldSocket struct {
	switched
	output io.ReadCloser
	cancel context.CancelFunc

	mu     sync.Mutex // held during Read
	closed bool
}

// holdSocket returns the connection for the proxy. The end of the exchange closes it.
func (x *exchange) holdSocket(ctx context.Context, app switched) *heldSocket {
	ctx, cancel := context.WithCancel(ctx)
	x.socket = &heldSocket{switched: app, output: x.holdOutput(ctx, app), cancel: cancel}
	return x.socket
}

// Read implements io.Reader.
func (s *heldSocket) Read(p []byte) (n int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return 0, net.ErrClosed
	}
	// Nothing else recovers from a panic in the proxy's goroutine.
	err = task.Protect(func() (err error) {
		n, err = s.output.Read(p)
		return err
	})
	return n, err
}

// Close implements io.Closer. It may be called more than once.
func (s *heldSocket) Close() error {
	s.cancel()
	err := s.output.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	return err
}
