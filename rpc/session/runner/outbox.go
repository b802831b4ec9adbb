package runner

import (
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/rpc/session/attach"
)

// maxQueued bounds the messages that wait for one runner: a few for each slot
// that it may have.
const maxQueued = 4 * maxSlots

// outbox holds what waits to be sent to a runner. A runner that does not read its
// messages loses its stream. There is never more than one pong to send.
type outbox struct {
	attach.Sender[runnerpb.Down]
	queue []*runnerpb.Down
	pong  bool
}

// push queues a message, or returns an error if too many are waiting.
func (o *outbox) push(message *runnerpb.Down) (err error) {
	o.Update(func() {
		if len(o.queue) >= maxQueued {
			err = errs.New(errs.Exhausted, "runner session: %d messages wait for the runner", len(o.queue))
			return
		}
		o.queue = append(o.queue, message)
	})
	return err
}

func (o *outbox) setPong() { o.Update(func() { o.pong = true }) }

func (o *outbox) next() (message *runnerpb.Down) {
	switch {
	case len(o.queue) > 0:
		message, o.queue = o.queue[0], o.queue[1:]
		if len(o.queue) == 0 {
			o.queue = nil
		}
	case o.pong:
		o.pong = false
		message = &runnerpb.Down{Kind: &runnerpb.Down_Pong{Pong: true}}
	}
	return message
}
