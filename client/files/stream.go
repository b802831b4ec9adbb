package files

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/s2"
	"google.golang.org/grpc"

	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/internal/filetree"
	"waypoint/internal/shorten"
)

const maxText = 16 << 10 // bytes of a note or an error

// errSucceeded is what Recv returns for the outcome of a job that has succeeded.
var errSucceeded = errors.New("the job has ended")

// Stream is either end of the connection between a user and a job. It compresses messages, because the headers of small
// files are larger than their content.
type Stream struct {
	ctx    context.Context
	chunks grpc.BidiStreamingClient[volumepb.Chunk, volumepb.Chunk]
	notes  io.Writer
	buffer []byte

	sending, receiving sync.Mutex
}

// Accept returns the job's end of the connection for which a node has sent a ticket. It ends with ctx.
func Accept(ctx context.Context, cc grpc.ClientConnInterface, ticket string) (*Stream, error) {
	chunks, err := volumepb.NewVolumeServiceClient(cc).AcceptFiles(ctx)
	if err != nil {
		return nil, err
	}
	_ = chunks.Send(&volumepb.Chunk{Ticket: ticket}) // If Send fails, Recv returns the reason.
	return &Stream{ctx: ctx, chunks: chunks, notes: io.Discard}, nil
}

func (s *Stream) send(chunk *volumepb.Chunk) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	return s.chunks.Send(chunk)
}

func (s *Stream) receive() (*volumepb.Chunk, error) {
	s.receiving.Lock()
	defer s.receiving.Unlock()
	return s.chunks.Recv()
}

// Send sends a message about files.
func (s *Stream) Send(message []byte) error {
	return s.send(&volumepb.Chunk{Files: s2.Encode(nil, message)})
}

// Write shows text to the user, if the user is still there.
func (s *Stream) Write(text []byte) (int, error) {
	_ = s.send(&volumepb.Chunk{Note: []byte(shorten.Prefix(string(text), maxText))})
	return len(text), nil
}

// End tells the user how the job has ended, and waits until the user has closed the connection.
func (s *Stream) End(err error) {
	outcome := &volumepb.Outcome{Kind: errs.KindOf(err), Error: shorten.Prefix(errs.ToProto(err).GetMessage(), maxText)}
	_ = s.send(&volumepb.Chunk{Outcome: outcome}) // The job's record has the result too.
	for {
		if _, err := s.receive(); err != nil {
			return
		}
	}
}

// Recv returns the next message about files. That message is valid until the next call.
func (s *Stream) Recv() ([]byte, error) {
	for {
		chunk, err := s.receive()
		outcome := chunk.GetOutcome()
		switch {
		case s.ctx.Err() != nil:
			return nil, context.Cause(s.ctx)
		case errs.Is(err, errs.PermissionDenied):
			return nil, err
		case err != nil:
			return nil, errs.New(errs.Unavailable, "the connection has ended: %v", err)
		case outcome.GetError() != "":
			return nil, errs.New(outcome.GetKind(), "%s", outcome.GetError())
		case outcome != nil:
			return nil, errSucceeded
		case len(chunk.GetFiles()) == 0:
			_, _ = s.notes.Write(chunk.GetNote()) // The files matter more than the notes.
			continue
		}
		if size, err := s2.DecodedLen(chunk.GetFiles()); err != nil || size > filetree.MaxMessage {
			return nil, errs.New(errs.Invalid, "a message about files is malformed or too long")
		}
		s.buffer, err = s2.Decode(s.buffer[:cap(s.buffer)], chunk.GetFiles())
		return s.buffer, err
	}
}
