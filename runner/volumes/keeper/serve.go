package keeper

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/runnerpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
)

const (
	chunkSize   = 32 << 10 // bytes
	idleTimeout = time.Minute
)

type stream = grpc.BidiStreamingClient[volumepb.Chunk, volumepb.Chunk]

// Serve serves the connection that a node has announced, until the connection or ctx ends. The repositories are in dir.
// Streams that are opened with ctx must go to the announcing node.
func Serve(ctx context.Context, api volumepb.VolumeServiceClient, dir string, keep *runnerpb.Keep) error {
	if len(keep.GetRepository()) > maxFolderName || !folderName.MatchString(keep.GetRepository()) {
		return errs.New(errs.Invalid, "%.100q is not the name of a repository", keep.GetRepository())
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, err := api.Accept(ctx)
	if err != nil {
		return err
	}
	_ = s.Send(&volumepb.Chunk{Ticket: keep.GetTicket()}) // If Send fails, Recv returns the reason.
	ours, theirs := net.Pipe()
	closed := make(chan struct{})
	server := &http.Server{
		Handler:           repository(filepath.Join(dir, keep.GetRepository())),
		ReadHeaderTimeout: idleTimeout,
		IdleTimeout:       idleTimeout,
		ErrorLog:          discardLog(),
		ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				close(closed)
			}
		},
	}
	// Serve returns at its second Accept, while a goroutine of the server goes on serving the connection.
	_ = server.Serve(&oneConn{conn: theirs})
	err = pipe(s, ours)
	<-closed
	return err
}

// oneConn is a listener with one connection.
type oneConn struct {
	conn     net.Conn
	accepted bool
}

func (l *oneConn) Accept() (net.Conn, error) {
	if l.accepted {
		return nil, net.ErrClosed
	}
	l.accepted = true
	return l.conn, nil
}

func (l *oneConn) Close() error { return nil }

func (l *oneConn) Addr() net.Addr { return l.conn.LocalAddr() }

// pipe copies between a stream and a connection until either ends, and closes the connection.
func pipe(s stream, conn net.Conn) error {
	var sending sync.WaitGroup
	defer sending.Wait()
	defer conn.Close()
	sending.Go(func() {
		for {
			data := make([]byte, chunkSize) // A message must not change after it has been sent.
			n, err := conn.Read(data)
			if err != nil || s.Send(&volumepb.Chunk{Data: data[:n]}) != nil {
				_ = s.CloseSend() // The node ends the stream when it has passed everything on.
				return
			}
		}
	})
	for {
		chunk, err := s.Recv()
		if errors.Is(err, io.EOF) || errs.Is(err, errs.Canceled) {
			return nil
		}
		if err != nil {
			return err
		}
		_, _ = conn.Write(chunk.GetData()) // If the connection is closed, the stream is about to end.
	}
}
