package copies

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"waypoint/api/linkpb"
	"waypoint/errs"
)

// This file has a writer's part in the journal of its workspace. The leader asks for the differences to the last round
// that the bucket has, so that round must outlast a takeover. Each copy therefore gets the journal's rounds before any
// later one, and a new writer keeps all rounds that it finds until the leader has said which one it needs.

const (
	// journalLimit is how long a round is kept for a journal that does not advance. While the store is short of room,
	// tightJournalLimit takes its place.
	journalLimit      = time.Hour
	tightJournalLimit = 30 * time.Second
	// journalCopyLimit is how long the streams wait for the copies to get their rounds.
	journalCopyLimit = time.Second
)

// journalRounds are the rounds that a writer keeps for the journal.
type journalRounds struct {
	parent  round
	since   time.Time // when the journal last advanced, or had nothing to get
	release func()    // nil if nothing is kept
	// newest is the last round that was taken for the journal. Its release is unused.
	newest takenRound
}

// keepForJournal keeps some rounds in the place of those before. It reports false, and changes nothing, unless all exist.
func keepForJournal(w *writer, kept rounds, change func(*journalRounds)) bool {
	w.history.mu.Lock()
	hasAll := len(kept.without(w.history.stored)) == 0
	release := w.history.use(kept...)
	w.history.mu.Unlock()
	if hasAll {
		w.journal.update(func(j *journalRounds) {
			release, j.release = j.release, release
			change(j)
		})
	}
	if release != nil {
		release()
	}
	return hasAll
}

// inheritJournal keeps the rounds with which a writer begins, if its volume has a journal.
func inheritJournal(w *writer, stored rounds) {
	if slices.Contains(w.service.cluster.get().journaled, w.id) {
		keepForJournal(w, stored, func(j *journalRounds) { j.since = time.Now() })
	}
}

// expireJournal gives up the journal's rounds if the bucket has not taken any for too long.
func expireJournal(w *writer) {
	limit := journalLimit
	isJournaled := slices.Contains(w.service.cluster.get().journaled, w.id)
	if !isJournaled || w.service.own.get().store.Usage().Excess() > 0 {
		limit = tightJournalLimit
	}
	if j := w.journal.get(); j.release != nil && time.Since(j.since) > limit {
		keepForJournal(w, nil, func(j *journalRounds) { *j = journalRounds{} })
	}
}

// Journal implements linkpb.LinkServiceServer.
func (s server) Journal(request *linkpb.JournalRequest, stream linkpb.LinkService_JournalServer) error {
	ctx := stream.Context()
	if !s.service.cluster.get().isServer(callerOf(ctx)) {
		return errs.New(errs.PermissionDenied, "only servers may read the changes of a volume")
	}
	call := &journalCall{taken: instant{}}
	defer call.taken.release()
	for _, part := range request.GetParts() {
		w, err := s.writer(ctx, part.GetVolume())
		if err != nil {
			return err
		}
		call.parts = append(call.parts, &journalPart{writer: w, parent: roundOf(part.GetParent()), round: roundOf(part.GetRound())})
	}
	first, err := call.takeRounds()
	if err == nil {
		err = stream.Send(first)
	}
	if err == nil {
		err = call.sendStreams(ctx, stream)
	}
	return errs.ToStatus(err)
}

// journalCall is the state of one call of Journal.
type journalCall struct {
	parts    []*journalPart
	taken    instant // the new rounds, also of siblings that the call does not name
	instants int
}

type journalPart struct {
	writer        *writer
	parent, round round
}

// takeRounds gives each part its round, and keeps both of its rounds.
func (c *journalCall) takeRounds() (*linkpb.JournalResponse, error) {
	first := &linkpb.JournalResponse{OneInstant: true}
	for _, p := range c.parts {
		if p.round.isZero() {
			taken := c.take(p.writer)
			if taken.err != nil {
				return nil, errs.New(errs.Unavailable, "volume %s: %w", p.writer.volume().GetName(), taken.err)
			}
			p.round = taken.round
			first.OneInstant = first.GetOneInstant() && c.instants == 1 && !taken.isTorn
		}
		needed := slices.DeleteFunc(rounds{p.parent, p.round}, round.isZero) // A volume that joins has no parent.
		isKept := keepForJournal(p.writer, needed, func(j *journalRounds) {
			if p.parent != j.parent || p.parent == p.round || p.parent.isZero() {
				j.since = time.Now()
			}
			j.parent = p.parent
			j.newest = c.taken[p.writer]
		})
		if !isKept {
			return nil, errs.New(errs.NotFound, "volume %s no longer has the round %s", p.writer.volume().GetName(), p.parent.name())
		}
		first.Rounds = append(first.Rounds, p.round.proto())
	}
	return first, nil
}

// take returns a round with all that was written before the call. Siblings get theirs at the same instant.
func (c *journalCall) take(w *writer) takenRound {
	if _, isTaken := c.taken[w]; !isTaken {
		w.note(func(l *ledger) { l.issued++ })
		c.instants++
		for sibling, taken := range takeInstant(w, siblings(w)) {
			if _, isTaken := c.taken[sibling]; isTaken {
				taken.release()
			} else {
				c.taken[sibling] = taken
			}
		}
	}
	return c.taken[w]
}

func (c *journalCall) sendStreams(ctx context.Context, stream linkpb.LinkService_JournalServer) error {
	changed := slices.DeleteFunc(slices.Clone(c.parts), func(p *journalPart) bool { return p.round == p.parent })
	if len(changed) > 0 {
		c.awaitCopies(ctx)
	}
	for _, p := range changed {
		buffer := bufio.NewWriterSize(journalWriter{stream}, pieceSize)
		err := p.writer.files.Send(ctx, p.round.name(), p.parent.name(), buffer)
		if errs.Is(err, errs.Invalid) { // Only all files could be sent.
			return errs.New(errs.NotFound, "%v", err)
		}
		if err == nil {
			err = buffer.Flush()
		}
		if err == nil {
			err = stream.Send(&linkpb.JournalResponse{End: true})
		}
		if err != nil {
			return fmt.Errorf("volume %s: %w", p.writer.volume().GetName(), err)
		}
		p.writer.warn(ctx, "failed to delete old rounds", p.writer.history.prune())
	}
	return nil
}

// awaitCopies gives all confirmers a moment to get the new rounds. Otherwise a takeover could lack one that the bucket has.
func (c *journalCall) awaitCopies(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, journalCopyLimit)
	defer cancel()
	for w, taken := range c.taken {
		w.note(func(l *ledger) { l.urgent = max(l.urgent, taken.ticket) })
	}
	for w, taken := range c.taken {
		w.ledger.await(ctx, func(l *ledger) bool { return l.isCoveredByAll(l.confirmers, taken.ticket) })
	}
}

// journalWriter sends what is written to it as the data of a stream.
type journalWriter struct {
	stream linkpb.LinkService_JournalServer
}

func (w journalWriter) Write(data []byte) (int, error) {
	// gRPC may read a message after Send has returned.
	return len(data), w.stream.Send(&linkpb.JournalResponse{Data: bytes.Clone(data)})
}

// preferJournal returns the rounds that some senders deliver next: the journal's if their copy could otherwise pass over
// those, and else the newest ones. The caller releases the result instead of newest.
func preferJournal(senders []*sender, newest instant) instant {
	earlier := instant{}
	isSkipped := false
	for _, s := range senders {
		w := s.writer
		point := w.journal.get().newest
		w.history.mu.Lock()
		copied := w.history.copies[s.copy.machine].newest()
		isNext := w.history.stored.has(point.round) && copied.compare(point.round) <= 0
		point.release = w.history.use(point.round)
		w.history.mu.Unlock()
		earlier[w] = point
		if !isNext || newest[w].err != nil {
			earlier.release()
			return newest
		}
		isSkipped = isSkipped || (copied != point.round && newest[w].round.compare(point.round) > 0)
	}
	if !isSkipped {
		earlier.release()
		return newest
	}
	newest.release()
	for w := range earlier {
		w.stir() // The newest rounds follow.
	}
	return earlier
}
