package serve

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"waypoint/rpc/call"
)

// serverStream wraps a stream with the handler's context, limits the size of
// received messages, and can be ended by the server.
type serverStream struct {
	grpc.ServerStream
	chain  *chain
	method string

	// Set by begin.
	opened time.Time
	info   *call.Info
	ctx    context.Context
	cancel context.CancelCauseFunc

	mu        sync.Mutex
	endStatus error // the status that the stream was ended with
}

// begin makes the handler's context. Call the returned function when the handler returns.
func (s *serverStream) begin(info *call.Info) (leave func()) {
	info.End = s.end
	s.info = info
	s.opened = time.Now()
	ctx, cancel := context.WithCancelCause(s.ServerStream.Context())
	s.ctx = call.With(ctx, info)
	s.cancel = cancel
	return func() { cancel(nil) }
}

func (s *serverStream) Context() context.Context { return s.ctx }

func (s *serverStream) RecvMsg(message any) error {
	if err := s.ServerStream.RecvMsg(message); err != nil {
		return unreadable(s.method, err)
	}
	return s.chain.checkMessage(s.info, message)
}

// end ends the stream with the cause, if nothing has ended it yet. The caller
// gets the status, the handler's context is canceled, and each Recv and Send
// that waits returns.
//
// gRPC has no public way to interrupt a handler that waits for a message: only the client can end the wait.
// But the transport's stream accepts a status from any goroutine, which is how Recv and Send report
// their own failures, and the status stops both.
func (s *serverStream) end(cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.endStatus != nil || s.ctx.Err() != nil {
		return
	}
	s.endStatus = s.chain.status(s.ctx, s.method, cause)
	s.cancel(cause)
	s.SetTrailer(s.chain.indexTrailer(s.info))
	transport, ok := grpc.ServerTransportStreamFromContext(s.ctx).(interface{ WriteStatus(*status.Status) error })
	if !ok {
		s.chain.Logger.Error("a stream cannot be ended from within: gRPC has changed", "method", s.method)
		return
	}
	_ = transport.WriteStatus(status.Convert(s.endStatus)) // It fails only if the connection has ended.
}

// ended returns the status that the stream was ended with, nil if it was not.
func (s *serverStream) ended() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.endStatus
}
