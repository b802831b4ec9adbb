package copies

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"waypoint/api/linkpb"
	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/internal/task"
)

const (
	// recheckInterval is how often an idle copy is asked whether it still has its rounds.
	recheckInterval = time.Minute
	// A copy deletes old rounds when it gets a new one. If none comes, it is told to after trimDelay. It is told again
	// after settledAfter, when no app can be in the middle of saving a file any longer.
	trimDelay    = 3 * time.Second
	settledAfter = 30 * time.Second
	// maxRetryPause is the longest pause between two attempts to reach a copy.
	maxRetryPause = 2 * time.Second
	// A copy that had no room is left alone for refusedPauses times as long as the attempt took, up to maxRefusedPause.
	refusedPauses   = 2
	maxRefusedPause = 30 * time.Second
)

// runSenders runs one sender for each copy that the volume has at the time.
func (w *writer) runSenders(ctx context.Context) error {
	group := task.NewGroup(ctx)
	stops := map[string]func(){} // by machine
	for ctx.Err() == nil {
		var wish cluster
		changed := w.service.cluster.read(func(c *cluster) { wish = *c })
		machines := otherHolders(wish.volumes[w.id], wish.self)
		for machine, stop := range stops {
			if !slices.Contains(machines, machine) {
				stop()
				delete(stops, machine)
			}
		}
		v := wish.volumes[w.id]
		isDown := func(machine string) bool { return wish.isDown(machine) || v.Hangs(machine) || v.NeedsRebuild(machine) }
		w.note(func(l *ledger) { l.setCopies(machines, isDown, time.Now()) })
		for _, machine := range machines {
			if stops[machine] == nil {
				s := &sender{writer: w, copy: w.remote(machine, w.generation), turn: make(chan struct{}, 1)}
				stops[machine] = start(ctx, group, s.run)
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return group.Wait()
}

// setCopies notes which machines have copies, and which of them are down.
func (l *ledger) setCopies(machines []string, isDown func(machine string) bool, now time.Time) {
	maps.DeleteFunc(l.copies, func(machine string, _ *copyState) bool { return !slices.Contains(machines, machine) })
	for _, machine := range machines {
		if l.copies[machine] == nil {
			l.copies[machine] = &copyState{owesSince: now}
		}
		l.copies[machine].isDown = isDown(machine)
	}
}

// start runs fn in a group. The returned function ends fn, and waits for it.
func start(ctx context.Context, group *task.Group, fn func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	group.Go("", func(context.Context) error {
		defer close(done)
		fn(ctx)
		return nil
	})
	return func() {
		cancel()
		<-done
	}
}

// sender keeps one copy up to date, with one round at a time.
type sender struct {
	writer *writer
	copy   remote
	ctx    context.Context // ends when the sender stops

	// turn has a value while the sender or a partner calls the copy. It guards answeredAt, sentAt, refusals and trimmed.
	turn            chan struct{}
	answeredAt      time.Time // when the copy last said what it has; zero after a failure
	sentAt          time.Time // when the copy last got a round
	refusals        refusals
	rebuildAt       time.Time // the earliest time for the next rebuild
	rebuildRefusals refusals

	current   round     // the round of the last update
	currentAt time.Time // when the copy was first found to have it
	trimmed   rounds    // what the copy was last told to keep; nil if it must be told again
	isSettled bool      // the round has been current for settledAfter
}

func (s *sender) run(ctx context.Context) {
	machine := s.copy.machine
	s.ctx = ctx
	s.writer.senders.Store(machine, s)
	defer func() {
		s.writer.senders.Delete(machine)
		s.turn <- struct{}{} // No partner uses the sender from now on.
	}()
	pause := backoff.New(retryPause, maxRetryPause)
	for ctx.Err() == nil {
		began := time.Now()
		known := momentOf(s.writer)
		s.writer.note(func(l *ledger) { l.ask(machine, began) })
		s.rebuildIfDue(ctx)
		err := s.update(ctx)
		if errors.Is(err, errPostponed) {
			_ = task.Sleep(ctx, retryPause/10)
			continue
		}
		if err != nil {
			if errs.Is(err, errs.Exhausted) {
				// Each attempt takes room from the volumes of that machine for a while.
				awaitShrinking(ctx, s.writer, min(refusedPauses*time.Since(began), maxRefusedPause))
			}
			_ = pause.Wait(ctx)
			continue
		}
		pause.Reset()
		s.writer.warn(ctx, "failed to delete old rounds", s.writer.history.prune())
		s.writer.ledger.awaitFor(ctx, retryPause-time.Since(began), func(l *ledger) bool {
			return l.isDue(machine) || l.copies[machine].lacksSnapshots
		})
		s.awaitWork(ctx, known)
		s.skipRounds(ctx)
	}
}

// awaitWork returns when the copy may need another update.
func (s *sender) awaitWork(ctx context.Context, since moment) {
	machine := s.copy.machine
	s.turn <- struct{}{}
	limit := recheckInterval - time.Since(s.answeredAt)
	if age := time.Since(s.currentAt); s.trimmed == nil {
		limit = min(limit, trimDelay-age)
	} else if !s.isSettled {
		limit = min(limit, settledAfter-age)
	}
	<-s.turn
	if since.volume.NeedsRebuild(machine) {
		limit = min(limit, time.Until(s.rebuildAt))
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	s.writer.rest(ctx, since, func(l *ledger) bool {
		// After a long round or a snapshot, only another update shows that the copy has caught up.
		c := l.copies[machine]
		return l.isDue(machine) || !c.isPrompt || c.lacksSnapshots
	})
}

// fail notes why an update has failed.
func (s *sender) fail(ctx context.Context, err error) {
	s.writer.note(func(l *ledger) {
		l.copies[s.copy.machine].problem = describe(err)
		l.copies[s.copy.machine].hasOwnFault = !isConnectionError(err)
	})
	s.writer.warn(ctx, "failed to update the copy on "+s.copy.machine, err)
}

// begin makes sure that the writer knows which rounds the copy has.
func (s *sender) begin(ctx context.Context) error {
	s.writer.note(func(l *ledger) { l.ask(s.copy.machine, time.Now()) })
	if time.Since(s.answeredAt) <= recheckInterval {
		return nil
	}
	s.trimmed = nil // A power cut can bring deleted rounds back.
	return s.ask(ctx)
}

// deliver covers the ticket of a round. The batch counts the round unless the copy is known to have it.
func (s *sender) deliver(ctx context.Context, taken takenRound, batch *linkpb.Batch) error {
	if taken.err != nil {
		return taken.err
	}
	machine := s.copy.machine
	var covered ticket
	s.writer.ledger.read(func(l *ledger) { covered = l.covered(machine) })
	if covered < taken.ticket && s.writer.history.has(machine, taken.round) {
		batch = nil
		// The question shows that the copy has not heard of a takeover.
		if err := s.ask(ctx); err != nil {
			return err
		}
	}
	if !s.writer.history.has(machine, taken.round) {
		if err := s.send(ctx, taken.round, batch); err != nil {
			return err
		}
	}
	named := s.writer.history.missing(machine)
	s.writer.note(func(l *ledger) {
		l.cover(machine, taken.ticket, time.Now())
		l.copies[machine].lacksSnapshots = !named.isZero()
	})
	return nil
}

// followUp sends a named round that the copy lacks, or trims the copy. The copy has just got the round r.
func (s *sender) followUp(ctx context.Context, r round) error {
	named := s.writer.history.missing(s.copy.machine)
	switch {
	case named.isZero():
		return s.trimIfDue(ctx, r)
	case named.compare(r) > 0:
		return nil // It would overtake the rounds of the siblings, so it waits for the next update.
	case named.generation == cloneGeneration:
		if s.writer.history.sendsClone.Swap(true) {
			return nil
		}
		defer s.writer.stir()
		defer s.writer.history.sendsClone.Store(false)
	}
	s.writer.note(func(l *ledger) { l.ask(s.copy.machine, time.Now()) })
	return s.send(ctx, named, nil)
}

// trimIfDue frees what an idle copy no longer needs. The copy has the round r, which has the writer's present files.
func (s *sender) trimIfDue(ctx context.Context, r round) error {
	if r != s.current {
		s.current = r
		s.currentAt = time.Now()
		s.trimmed = nil
		s.isSettled = false
	}
	age := time.Since(s.currentAt)
	if age < trimDelay {
		return nil
	}
	isSettled := age >= settledAfter
	var settled round
	if isSettled {
		settled = r
	}
	keep, hasSurplus := s.writer.history.surplus(s.copy.machine)
	isNews := !slices.Equal(keep, s.trimmed) || isSettled != s.isSettled
	if hasSurplus && isNews {
		has, err := s.copy.trim(ctx, keep, settled)
		if err != nil {
			return err
		}
		s.learn(has)
	}
	s.trimmed = keep
	s.isSettled = isSettled
	return nil
}

func (s *sender) ask(ctx context.Context) error {
	has, err := s.copy.rounds(ctx)
	if err == nil {
		s.learn(has)
	}
	return err
}

func (s *sender) send(ctx context.Context, r round, batch *linkpb.Batch) error {
	t, release := s.writer.history.plan(s.copy.machine, r)
	defer release()
	began := time.Now()
	sent := &meter{traffic: &s.writer.service.traffic, machine: s.copy.machine}
	defer sent.close()
	t.batch = batch
	t = s.refusals.adapt(t)
	t.onPiece = func(bytes int) {
		isFirstPiece := sent.bytes == 0
		sent.count(bytes)
		if t.parent.isZero() {
			s.writer.note(func(l *ledger) { l.copies[s.copy.machine].firstCopy.note(sent.bytes, isFirstPiece) })
		}
	}
	has, err := s.copy.send(ctx, s.writer.files, t)
	s.refusals.note(err)
	if err == nil {
		s.learn(has)
		s.sentAt = time.Now()
		s.writer.note(func(l *ledger) {
			noteTransfer(l, s.copy.machine, sent.bytes, time.Since(began))
			l.copies[s.copy.machine].firstCopy = firstCopy{}
		})
	}
	return err
}

func (s *sender) learn(has rounds) {
	s.answeredAt = time.Now()
	s.writer.history.learn(s.copy.machine, has)
}
