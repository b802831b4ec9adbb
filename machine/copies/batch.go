package copies

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"
	"time"

	"waypoint/api/linkpb"
	"waypoint/internal/task"
)

// This file sends the rounds of an instant to a copy in one batch. Whichever sender has work first takes the turns of
// the siblings' senders for the same machine, and does their work too.

// errPostponed means that an update must be repeated, through no fault of its own volume.
var errPostponed = errors.New("another volume has held up the round")

// partners returns the senders whose rounds travel with those of s, including s, in the order of the writers. A copy
// that is in trouble or is catching up gets its rounds by itself, and so holds up no other volume.
func partners(s *sender, writers []*writer) (all []*sender) {
	machine := s.copy.machine
	for _, w := range writers {
		w.ledger.read(func(l *ledger) {
			c := l.copies[machine]
			isInStep := c != nil && !c.isDown && !c.hasOwnFault && slices.Contains(l.confirmers, machine)
			if other, exists := w.senders.Load(machine); exists && isInStep {
				all = append(all, other.(*sender))
			}
		})
	}
	if !slices.Contains(all, s) {
		return []*sender{s}
	}
	return all
}

// turns has the function that ends the turn of each sender. It may be called more than once.
type turns map[*sender]func()

func (held turns) release() {
	for _, end := range held {
		end()
	}
}

// takeTurns waits until the caller alone may use some senders, but not for so long that their list is out of date.
func takeTurns(ctx context.Context, senders []*sender) (turns, error) {
	ctx, cancel := context.WithTimeout(ctx, pollInterval)
	defer cancel()
	held := turns{}
	for _, s := range senders {
		select {
		case s.turn <- struct{}{}:
			held[s] = sync.OnceFunc(func() { <-s.turn })
		case <-ctx.Done():
			held.release()
			return nil, errPostponed
		}
	}
	return held, nil
}

// update covers the newest ticket. If nothing has changed and nobody waits, it does not use the network.
func (s *sender) update(ctx context.Context) error {
	writers := siblings(s.writer)
	senders := partners(s, writers)
	held, err := takeTurns(ctx, senders)
	if err != nil {
		return err
	}
	defer held.release()
	if err := s.together(ctx, senders, (*sender).begin); err != nil {
		return err
	}
	noteAll := func(change func(*ledger)) {
		for _, partner := range senders {
			partner.writer.note(change)
		}
	}
	machine := s.copy.machine
	noteAll(func(l *ledger) { l.copies[machine].awaitsRound = true })
	taken := preferJournal(senders, takeInstant(s.writer, writers))
	defer taken.release()
	noteAll(func(l *ledger) { l.copies[machine].awaitsRound = false })
	batch := &linkpb.Batch{Id: rand.Text()}
	for _, partner := range senders {
		if !partner.writer.history.has(machine, taken[partner.writer].round) {
			batch.Size++
		}
	}
	err = s.together(ctx, senders, func(partner *sender, ctx context.Context) error {
		if err := partner.deliver(ctx, taken[partner.writer], batch); err != nil {
			return err
		}
		// Another round of the batch may be stuck. Each sender must be free meanwhile, or else count as late.
		if partner != s {
			held[partner]()
		} else if len(senders) > 1 {
			s.writer.note(func(l *ledger) { l.ask(machine, time.Now()) })
		}
		return nil
	})
	if err != nil {
		return err
	}
	if len(senders) > 1 {
		s.writer.note(func(l *ledger) { l.cover(machine, taken[s.writer].ticket, time.Now()) })
		if senders[0].writer.ledger.get().preferred == machine {
			noteAll(func(l *ledger) { l.preferred = machine }) // Otherwise no copy would be spare.
		}
	}
	return s.together(ctx, []*sender{s}, func(s *sender, ctx context.Context) error {
		return s.followUp(ctx, taken[s.writer].round)
	})
}

// together takes a step for each sender at once. The first failure ends all steps, and counts only for its own volume.
func (s *sender) together(ctx context.Context, senders []*sender, step func(*sender, context.Context) error) error {
	result := errPostponed
	steps := task.NewGroup(ctx)
	for _, partner := range senders {
		steps.Go("", func(ctx context.Context) error {
			defer context.AfterFunc(partner.ctx, steps.Stop)()
			err := task.Protect(func() error { return step(partner, ctx) })
			if err != nil {
				partner.answeredAt = time.Time{}
			}
			if err != nil && ctx.Err() == nil {
				partner.fail(ctx, err)
				if partner == s {
					result = err
				}
			}
			return err
		})
	}
	if steps.Wait() == nil {
		return nil
	}
	for _, partner := range senders {
		if partner != s {
			partner.writer.stir()
		}
	}
	return result
}
