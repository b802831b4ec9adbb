package gossip

import (
	"container/list"
	"io"
	"net"
	"sync"

	"github.com/hashicorp/memberlist"
)

const (
	// maxStreams limits the streams that peers have open at a time; the oldest is
	// closed for a new one. The library holds each for up to streamTimeout, with all
	// that was sent on it, before it checks the key.
	maxStreams = 128
	// maxStream limits the bytes read from one stream. It carries the state of all
	// nodes, each of which has less than a kilobyte.
	maxStream = 1 << 20
)

// limitedTransport is the network with limits on what unauthenticated peers can make
// a node hold.
type limitedTransport struct {
	*memberlist.NetTransport
	streams    chan net.Conn
	done       chan struct{} // closed when no more streams are passed on
	ended      chan struct{} // closed when the network has no more streams
	forwarding sync.WaitGroup
	once       sync.Once

	mu   sync.Mutex
	open *list.List // of *stream, oldest first
}

func newLimitedTransport(conf *memberlist.Config) (*limitedTransport, error) {
	settings := &memberlist.NetTransportConfig{
		BindAddrs: []string{conf.BindAddr},
		BindPort:  conf.BindPort,
		Logger:    conf.Logger,
	}
	network, err := memberlist.NewNetTransport(settings)
	// Port 0: the system picks a port that is free for UDP or for TCP, but both are
	// needed.
	for tries := 1; err != nil && conf.BindPort == 0 && tries < 10; tries++ {
		network, err = memberlist.NewNetTransport(settings)
	}
	if err != nil {
		return nil, err
	}
	t := &limitedTransport{
		NetTransport: network,
		streams:      make(chan net.Conn),
		done:         make(chan struct{}),
		ended:        make(chan struct{}),
		open:         list.New(),
	}
	t.forwarding.Go(t.forward)
	return t, nil
}

// StreamCh implements memberlist.Transport.
func (t *limitedTransport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown implements memberlist.Transport.
func (t *limitedTransport) Shutdown() (err error) {
	t.once.Do(func() {
		close(t.done)
		err = t.NetTransport.Shutdown()
		close(t.ended)
	})
	t.forwarding.Wait()
	return err
}

// forward passes streams to the library. The network's Shutdown waits until all of
// its streams are taken.
func (t *limitedTransport) forward() {
	for {
		select {
		case conn := <-t.NetTransport.StreamCh():
			select {
			case t.streams <- t.limit(conn):
			case <-t.done:
				conn.Close()
			}
		case <-t.ended:
			return
		}
	}
}

// limit closes the oldest stream if there are too many.
func (t *limitedTransport) limit(conn net.Conn) net.Conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open.Len() >= maxStreams {
		oldest := t.open.Front()
		t.open.Remove(oldest).(*stream).Conn.Close()
	}
	s := &stream{Conn: conn, t: t, left: maxStream}
	s.entry = t.open.PushBack(s)
	return s
}

// stream is a connection that a peer opened.
type stream struct {
	net.Conn
	t     *limitedTransport
	entry *list.Element
	left  int // bytes that may still be read; only the reading goroutine uses it
}

// Read implements net.Conn. It ends after maxStream bytes.
func (s *stream) Read(p []byte) (int, error) {
	if s.left == 0 {
		return 0, io.ErrUnexpectedEOF
	}
	n, err := s.Conn.Read(p[:min(len(p), s.left)])
	s.left -= n
	return n, err
}

// Close implements net.Conn.
func (s *stream) Close() error {
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	s.t.open.Remove(s.entry)
	return s.Conn.Close()
}

var _ memberlist.NodeAwareTransport = (*limitedTransport)(nil)
