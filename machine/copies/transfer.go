package copies

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"waypoint/api/copiespb"
	"waypoint/api/linkpb"
	"waypoint/errs"
	"waypoint/machine/btrfs"
)

// pieceSize is the most bytes of a round in one message.
const pieceSize = 256 << 10

// transfer is the sending of one round to one copy.
type transfer struct {
	round  round
	parent round  // both sides have it; without one, all files are sent
	keep   rounds // the copy deletes all other old rounds

	batch         *linkpb.Batch
	withoutClones bool
	onPiece       func(bytes int) // is called for each piece that has left, unless it is nil
}

// firstCopy is the progress of the transfers of all files to a copy. It is zero unless the copy waits for one.
type firstCopy struct {
	attempt uint32
	bytes   int64
	notedAt time.Time
}

// note takes the bytes of the present attempt now and then, because each new figure is a command in Raft's log.
func (f *firstCopy) note(bytes int64, isNewAttempt bool) {
	if isNewAttempt {
		f.attempt++
	}
	if isNewAttempt || time.Since(f.notedAt) >= lagLimit {
		f.bytes, f.notedAt = bytes, time.Now()
	}
}

func (f *firstCopy) proto() *copiespb.FirstCopy {
	if f.attempt == 0 {
		return nil
	}
	return &copiespb.FirstCopy{Attempt: f.attempt, Bytes: uint64(f.bytes)}
}

// maxRefusals is how often a copy may fail to apply differences before it gets all files again.
const maxRefusals = 5

// refusals counts the transfers in a row that a copy could not apply, and chooses the form of the next one.
type refusals int

// adapt first gives up the clones of a transfer, which costs little. Then it gives up the parent, which may be damaged
// in the copy, and at last both.
func (n *refusals) adapt(t transfer) transfer {
	t.withoutClones = *n != 0 && *n != maxRefusals
	if *n >= maxRefusals {
		t.parent = round{}
	}
	return t
}

// note takes the result of a transfer.
func (n *refusals) note(err error) {
	// The copy may have room for the round in another form.
	isTooLarge := *n > 0 && errs.Is(err, errs.Exhausted)
	switch {
	case err == nil:
		*n = 0
	case errs.Is(err, errs.Invalid) || isTooLarge:
		*n = (*n + 1) % (maxRefusals + 2)
	}
}

// remote is the copy of a volume on another machine, as a sender of one generation reaches it.
type remote struct {
	service *Service
	machine string
	ref     *linkpb.Ref
}

// rounds asks the copy what it has.
func (r remote) rounds(ctx context.Context) (rounds, error) { return r.trim(ctx, nil, round{}) }

// trim lets the copy delete old rounds, and returns what it has afterward. See linkpb.Ref for the arguments.
func (r remote) trim(ctx context.Context, keep rounds, settled round) (rounds, error) {
	client, err := r.service.dial(r.machine)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	answer, err := client.Rounds(ctx, &linkpb.Ref{
		Id: r.ref.GetId(), Generation: r.ref.GetGeneration(), Keep: keep.proto(), Settled: settled.proto(),
	})
	return roundsOf(answer.GetRounds()), errs.FromStatus(err)
}

// send carries out a transfer, and returns what the copy has on its disk afterward.
func (r remote) send(ctx context.Context, files *btrfs.Volume, t transfer) (rounds, error) {
	client, err := r.service.dial(r.machine)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()                                    // A stream that is canceled, and not closed, cannot pass for a whole round.
	connecting := time.AfterFunc(callTimeout, cancel) // The machine may return at another address.
	stream, err := client.Receive(ctx)
	connecting.Stop()
	if err != nil {
		return nil, errs.FromStatus(err)
	}
	pieces := &pieceWriter{
		stream:  stream,
		onPiece: t.onPiece,
		header: &linkpb.Header{
			Volume: r.ref, Round: t.round.proto(), Parent: t.parent.proto(), Keep: t.keep.proto(), Batch: t.batch,
		},
	}
	send := files.Send
	if t.withoutClones {
		send = files.SendWithoutClones
	}
	err = send(ctx, t.round.name(), t.parent.name(), pieces)
	if err == nil {
		err = pieces.flush()
	}
	if err != nil && !pieces.isRefused {
		return nil, fmt.Errorf("read the round: %w", err)
	}
	answer, err := stream.CloseAndRecv()
	if err != nil {
		return nil, errs.FromStatus(err)
	}
	has := roundsOf(answer.GetRounds())
	if !has.has(t.round) {
		return nil, errors.New("the copy has not kept the round")
	}
	return has, nil
}

// pieceWriter writes a round to a stream. The header goes with the first piece.
type pieceWriter struct {
	stream    linkpb.LinkService_ReceiveClient
	header    *linkpb.Header
	onPiece   func(bytes int)
	piece     []byte // what has not been sent yet
	isRefused bool   // the stream has ended, and its answer says why
}

func (w *pieceWriter) Write(data []byte) (int, error) {
	for taken := 0; taken < len(data); {
		part := data[taken:min(taken+pieceSize-len(w.piece), len(data))]
		w.piece = append(w.piece, part...)
		taken += len(part)
		if len(w.piece) < pieceSize {
			break
		}
		if err := w.flush(); err != nil {
			return taken, err
		}
		w.piece = make([]byte, 0, pieceSize) // Only a large round is worth so large a buffer.
	}
	return len(data), nil
}

// flush sends what has been written. It gives up the buffer, because gRPC may read a message after Send has returned.
func (w *pieceWriter) flush() error {
	piece := w.piece
	w.piece = nil
	if len(piece) == 0 {
		return nil
	}
	if err := w.stream.Send(&linkpb.Piece{Header: w.header, Data: piece}); err != nil {
		w.isRefused = errors.Is(err, io.EOF)
		return err
	}
	w.header = nil
	if w.onPiece != nil {
		w.onPiece(len(piece))
	}
	return nil
}

// copyPieces writes the data of a stream to w, beginning with a piece that was received already.
func copyPieces(w io.Writer, piece *linkpb.Piece, stream linkpb.LinkService_ReceiveServer) error {
	for {
		_, err := w.Write(piece.GetData())
		if err != nil {
			return err
		}
		piece, err = stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
