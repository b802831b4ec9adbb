package entrypoint

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"waypoint/api/entrypointpb"
	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/test/must"
)

// fakeServer is a server whose behavior can be changed while it runs.
type fakeServer struct {
	t   *testing.T
	lis net.Listener

	mu       sync.Mutex
	behavior behavior
	conns    map[net.Conn]struct{}
	serving  sync.WaitGroup
}

// behavior handles a connection, which is closed afterwards.
type behavior func(net.Conn)

// open starts a server that ends with the test.
func open(t *testing.T, lis net.Listener, m behavior) *fakeServer {
	d := &fakeServer{t: t, lis: lis, behavior: m, conns: make(map[net.Conn]struct{})}
	d.serving.Go(d.accept)
	t.Cleanup(func() {
		lis.Close()
		d.change(nil)
		d.serving.Wait()
	})
	return d
}

func (d *fakeServer) accept() {
	for {
		conn, err := d.lis.Accept()
		if err != nil {
			return
		}
		d.mu.Lock()
		m := d.behavior
		d.conns[conn] = struct{}{}
		d.mu.Unlock()
		d.serving.Go(func() {
			if m != nil {
				m(conn)
			}
			conn.Close()
			d.mu.Lock()
			defer d.mu.Unlock()
			delete(d.conns, conn)
		})
	}
}

// change changes the behavior and closes all connections, as a restart would.
func (d *fakeServer) change(m behavior) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.behavior = m
	for conn := range d.conns {
		conn.Close()
	}
}

// hold reads and never answers.
func hold(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) }

// stall sends only the beginning of a TLS handshake.
func stall(conn net.Conn) {
	_, _ = conn.Read(make([]byte, 1))
	// A handshake record of 122 bytes, of which the first few of a
	// ServerHello come.
	_, _ = conn.Write([]byte{22, 3, 3, 0, 122, 2, 0, 0, 118, 3, 3, 1, 2, 3})
	hold(conn)
}

// encrypted has another behavior behind a TLS handshake.
func encrypted(cert tls.Certificate, then behavior) behavior {
	return func(raw net.Conn) {
		conn := tls.Server(raw, &tls.Config{Certificates: []tls.Certificate{cert}, NextProtos: []string{"h2"}, MinVersion: tls.VersionTLS13})
		if conn.Handshake() == nil {
			then(conn)
		}
	}
}

// notFound answers 404 in HTTP/1.1, as a proxy might.
func notFound(conn net.Conn) {
	lines := bufio.NewReader(conn)
	if _, err := lines.ReadByte(); err != nil {
		return
	}
	reply := &http.Response{StatusCode: http.StatusNotFound, ProtoMajor: 1, ProtoMinor: 1, Close: true}
	_ = reply.Write(conn)
}

// forward forwards connections to an address. It can pause before each byte of the answers.
func forward(addr string, pause time.Duration) behavior {
	return func(conn net.Conn) {
		far, err := net.Dial("tcp", addr)
		if err != nil {
			return
		}
		var copying sync.WaitGroup
		defer copying.Wait()
		defer far.Close()
		defer conn.Close()
		copying.Go(func() {
			defer far.Close()
			_, _ = io.Copy(far, conn)
		})
		if pause == 0 {
			_, _ = io.Copy(conn, far)
			return
		}
		drip(conn, far, pause)
	}
}

func drip(to io.Writer, from io.Reader, pause time.Duration) {
	tick := time.NewTicker(pause)
	defer tick.Stop()
	for b := make([]byte, 1); ; <-tick.C {
		if _, err := from.Read(b); err != nil {
			return
		}
		if _, err := to.Write(b); err != nil {
			return
		}
	}
}

// fake is a server with the entrypoint's services that fails each attach.
type fake struct {
	entrypointpb.UnimplementedEntrypointServer
	versionpb.UnimplementedVersionServer
	refuse error // nil: never answers
	deaf   bool  // to the first call as well
	over   chan struct{}
}

func (f *fake) Get(context.Context, *versionpb.GetRequest) (*versionpb.GetResponse, error) {
	if f.deaf {
		<-f.over
	}
	return &versionpb.GetResponse{}, nil
}

func (f *fake) Attach(s entrypointpb.Entrypoint_AttachServer) error {
	if _, err := s.Recv(); err != nil {
		return err
	}
	if f.refuse == nil {
		<-f.over
		return nil
	}
	return errs.ToStatus(f.refuse)
}

// serve lets a fake handle connections.
func serve(t *testing.T, cert tls.Certificate, f *fake) behavior {
	f.over = make(chan struct{})
	server := grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{
		Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS13,
	})))
	entrypointpb.RegisterEntrypointServer(server, f)
	versionpb.RegisterVersionServer(server, f)
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(lis) })
	t.Cleanup(func() {
		close(f.over)
		server.Stop()
		serving.Wait()
	})
	return forward(lis.Addr().String(), 0)
}
