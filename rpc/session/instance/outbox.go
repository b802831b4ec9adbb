package instance

import (
	"waypoint/api/entrypointpb"
	"waypoint/rpc/session/attach"
)

// maxQueued bounds the messages that wait for one instance. Each new connection for requests
// takes one message.
const maxQueued = 1024

// outbox holds what waits to be sent to an instance. Only the newest
// names, configuration, restart grant and order about sleep wait, and never more than one pong.
type outbox struct {
	attach.Sender[entrypointpb.Down]
	queue   []*entrypointpb.Down // welcome, exec, move: in order
	config  *entrypointpb.Down
	names   *entrypointpb.Down
	restart *entrypointpb.Down
	sleep   *entrypointpb.Down
	pong    bool
	ready   bool // the instance was offered its configuration, so it may run commands and restart
}

// push queues a message and returns false if too many are waiting.
func (o *outbox) push(message *entrypointpb.Down) (ok bool) {
	o.Update(func() {
		ok = len(o.queue) < maxQueued
		if ok {
			o.queue = append(o.queue, message)
		}
	})
	return ok
}

func (o *outbox) setConfig(message *entrypointpb.Down) { o.Update(func() { o.config = message }) }

func (o *outbox) setNames(message *entrypointpb.Down) { o.Update(func() { o.names = message }) }

func (o *outbox) setRestart(message *entrypointpb.Down) { o.Update(func() { o.restart = message }) }

func (o *outbox) setSleep(message *entrypointpb.Down) { o.Update(func() { o.sleep = message }) }

func (o *outbox) setReady() { o.Update(func() { o.ready = true }) }

func (o *outbox) setPong() { o.Update(func() { o.pong = true }) }

// next returns the next message to send. An exec session and a restart must use the newest
// configuration, so both come after it. The app starts as soon as the first configuration
// arrives, so the names and an order to sleep come before it. An order to wake comes after it.
func (o *outbox) next() (message *entrypointpb.Down) {
	queued := len(o.queue) > 0
	execIsNext := queued && o.queue[0].GetExec() != nil
	welcomeIsNext := queued && o.queue[0].GetWelcome() != nil
	switch {
	case o.names != nil && !welcomeIsNext:
		message, o.names = o.names, nil
	case o.sleep != nil && !welcomeIsNext && (o.sleep.GetSleep().GetAsleep() || o.config == nil && o.ready):
		message, o.sleep = o.sleep, nil
	case o.config != nil && (!queued || execIsNext):
		message, o.config = o.config, nil
	case queued && (!execIsNext || o.ready):
		message, o.queue = o.queue[0], o.queue[1:]
		if len(o.queue) == 0 {
			o.queue = nil
		}
	case o.restart != nil && o.ready:
		message, o.restart = o.restart, nil
	case o.pong:
		o.pong = false
		message = &entrypointpb.Down{Kind: &entrypointpb.Down_Pong{Pong: true}}
	}
	return message
}
