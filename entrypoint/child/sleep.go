package child

import (
	"syscall"
	"time"

	"waypoint/api/entrypointpb"
)

// contactChecks is how often within SleepOptions.MaxAlone a sleeping entrypoint checks that it has a home node.
const contactChecks = 6

// SleepOptions let the cluster stop the child while nobody uses it. With the zero value, the child never sleeps.
type SleepOptions struct {
	Orders   <-chan *entrypointpb.Sleep // one slot with the newest order
	Attached func() bool                // reports whether a node could send an order
	MaxAlone time.Duration              // the child is started when no node could wake it for so long
}

// sleeper is the part of the supervisor that follows orders to sleep and to wake.
type sleeper struct {
	s *supervisor

	nap     int64  // the newest period of sleep that was ordered
	ended   int64  // see ChildState.ended_nap
	stopped bool   // see ChildState.asleep
	sleeps  uint32 // see ChildState.sleeps
	missed  int    // checks in a row that have found no home node

	isForUpdate bool // see Sleep.for_update
}

// handleOrder follows an order. Any order to wake is followed, even an outdated one: the cluster then learns that the
// sleep has ended.
func (z *sleeper) handleOrder(order *entrypointpb.Sleep) {
	z.nap = max(z.nap, order.GetNap())
	switch {
	case !order.GetAsleep() && z.isForUpdate:
		z.wake("the update goes on")
	case !order.GetAsleep():
		z.wake("the app is needed")
	case z.nap > z.ended && !z.stopped:
		z.isForUpdate = order.GetForUpdate()
		z.fallAsleep()
	case z.nap > z.ended && order.GetForUpdate() && !z.isForUpdate:
		z.isForUpdate = true
		z.s.report(&entrypointpb.ChildState{})
	}
}

// beforeConfig follows an order that came before the first configuration, which would start the child.
func (z *sleeper) beforeConfig() {
	if z.s.phase != waitingForConfig {
		return
	}
	select {
	case order := <-z.s.cfg.Sleep.Orders:
		z.handleOrder(order)
	default:
	}
}

// fallAsleep stops the child as for a restart, whose second half holdsStart delays.
func (z *sleeper) fallAsleep() {
	s := z.s
	switch s.phase {
	case running:
		if z.isForUpdate {
			s.logf("the site is being updated or restored: stopping the command")
		} else {
			s.logf("the app is idle: stopping the command until it is needed")
		}
		z.stopped = true
		z.sleeps++
		s.phase = restarting
		s.report(&entrypointpb.ChildState{})
		s.stop(s.cfg.Stop.Signal)
	case waitingForConfig, writingFiles:
		z.holdsStart()
	}
}

// holdsStart is called before each start of the child. It reports whether the supervisor sleeps instead.
func (z *sleeper) holdsStart() bool {
	holds := z.nap > z.ended
	if holds {
		z.s.phase = asleep
		z.missed = 0
		z.s.setTimer(z.s.cfg.Sleep.MaxAlone / contactChecks)
	}
	if z.stopped != holds || (holds && z.isForUpdate) {
		z.stopped = holds
		z.s.report(&entrypointpb.ChildState{})
	}
	return holds
}

// wake ends the sleep. A child that is still stopping is started again when it has ended.
func (z *sleeper) wake(reason string) {
	s := z.s
	if z.ended == z.nap {
		return
	}
	z.ended = z.nap
	if s.phase != asleep {
		last := s.configs.reported
		s.report(&entrypointpb.ChildState{Exited: last.GetExited(), Restarting: last.GetRestarting()})
		return
	}
	s.logf("%s: starting the command", reason)
	select {
	case config := <-s.cfg.Configs:
		s.handleConfig(config) // It came before the order.
	default:
	}
	if s.configs.received() || s.starts > 0 {
		s.start()
		return
	}
	s.phase = waitingForConfig
	s.setTimer(time.Until(s.cfg.ConfigDeadline))
}

// checkContact wakes the child if the cluster is gone, because the cluster must never keep an app from running.
func (z *sleeper) checkContact() {
	options := z.s.cfg.Sleep
	z.missed++
	if options.Attached() {
		z.missed = 0
	}
	if z.missed > contactChecks {
		z.wake("no server can wake the app")
		return
	}
	z.s.setTimer(options.MaxAlone / contactChecks)
}

// handleSignal handles a signal while there is no child to forward it to.
func (z *sleeper) handleSignal(sig syscall.Signal) {
	if z.s.cfg.Ends(sig) {
		z.s.result = Result{ExitCode: 128 + int(sig), Signaled: true}
		z.s.phase = ended
	}
}

// addTo adds the sleep to a child's state.
func (z *sleeper) addTo(state *entrypointpb.ChildState) *entrypointpb.ChildState {
	state.Asleep = z.stopped
	state.Halted = z.stopped && z.isForUpdate && z.s.phase == asleep
	state.EndedNap = z.ended
	state.Sleeps = z.sleeps
	if z.stopped {
		state.RestartWanted = nil // The next child gets the newest configuration anyway.
	}
	return state
}
