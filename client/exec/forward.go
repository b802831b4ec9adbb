package exec

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"

	"waypoint/api/execpb"
	"waypoint/errs"
	"waypoint/internal/window"
)

// Forward connects conn with a port of an instance until the instance closes its side of the
// connection, and then closes conn. A connection to a port cannot be resumed: if its server
// fails, the error is errs.Unavailable.
func Forward(ctx context.Context, api execpb.ExecClient, open *execpb.ForwardOpen, conn net.Conn) error {
	ctx, cancel := context.WithCancel(ctx)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer conn.Close()
	defer cancel()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	stream, err := api.Forward(ctx)
	if err != nil {
		return err
	}
	if err := stream.Send(&execpb.ForwardInput{Open: open}); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if _, err := stream.Recv(); err != nil {
		return err
	}
	sending.Go(func() { sendFrom(conn, stream) })
	for {
		out, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if _, err := conn.Write(out.GetData()); err != nil {
			return errs.New(errs.Canceled, "the local connection has ended: %w", err)
		}
	}
}

// sendFrom sends what it reads until conn or the stream ends.
func sendFrom(conn net.Conn, stream execpb.Exec_ForwardClient) {
	buf := make([]byte, window.MaxBlock)
	for {
		n, err := conn.Read(buf)
		if n > 0 && stream.Send(&execpb.ForwardInput{Data: buf[:n]}) != nil {
			return // Recv in Forward returns the reason.
		}
		if err != nil {
			_ = stream.CloseSend() // The other direction goes on.
			return
		}
	}
}
