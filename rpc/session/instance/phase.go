package instance

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/internal/shorten"
	"waypoint/rpc/session/attach"
)

// NotReadyError is the result of a check that an instance has not passed.
type NotReadyError struct {
	Reason string // for display: "GET /healthz: status 503"
}

func (e *NotReadyError) Error() string { return e.Reason }

const (
	firstCheck  = 50 * time.Millisecond // the pause between the start of a child and its first check
	checkPause  = time.Second           // the pause between checks of an instance that is not ready
	maxFailures = 2                     // how many failed checks in a row make a ready instance unready
	maxChecks   = 256                   // how many checks run at a time; the others wait
)

// checks are the checks of one attached instance. Registry.mu guards them. Between two
// checks there is only a timer.
type checks struct {
	service   *deploymentpb.Service
	timer     *time.Timer
	since     time.Time // when this node first saw the child that is being checked
	failures  int       // failed checks in a row
	listening []string  // see ChildState.listening
}

// checker checks the instances of a registry.
type checker struct {
	registry *Registry
	slots    chan struct{} // a token for each check that is being made
}

// phaseOf returns the phase that follows from the state of a child. before is the last
// known row of the instance: while a child runs, only checks change its phase.
func phaseOf(child *entrypointpb.ChildState, before *deploymentpb.Instance) (deploymentpb.Phase, string) {
	exited := fmt.Sprintf("exited with code %d", child.GetExitCode())
	sameChild := child.GetPid() == before.GetChildPid() && child.GetStarts() == before.GetChildStarts()
	switch {
	case child.GetRestarting():
		return deploymentpb.Phase_PHASE_RESTARTING, exited
	case child.GetExited():
		return deploymentpb.Phase_PHASE_UNSPECIFIED, exited
	case sameChild && before.GetPhase() != deploymentpb.Phase_PHASE_UNSPECIFIED:
		return before.GetPhase(), before.GetPhaseReason()
	}
	return deploymentpb.Phase_PHASE_STARTING, ""
}

// follow begins to check a child that has been started, and ends the checks of a child
// that has exited. The caller holds Registry.mu.
func (c *checker) follow(a *attachment) {
	a.checks.stop()
	a.checks.since = time.Now()
	a.checks.failures = 0
	if a.row.GetChildPid() != 0 {
		c.scheduleNext(a)
	}
}

func (c *checks) stop() {
	if c.timer != nil {
		c.timer.Stop()
		c.timer = nil
	}
}

// scheduleNext sets the timer for the next check, if one is needed. The caller holds Registry.mu.
func (c *checker) scheduleNext(a *attachment) {
	service := a.checks.service
	phase := a.row.GetPhase()
	ready := phase == deploymentpb.Phase_PHASE_READY
	starting := phase == deploymentpb.Phase_PHASE_STARTING
	hasHealthCheck := service.GetHealth() != nil
	canProbe := !service.GetWorker() && c.registry.cfg.Probe != nil
	var pause time.Duration
	switch {
	case ready && !hasHealthCheck && !canProbe:
		return
	case ready && a.checks.failures == 0:
		every := c.registry.cfg.ProbeEvery
		if hasHealthCheck {
			every = service.GetHealth().Every()
		}
		pause = every - rand.N(every/10+1)
	case starting && service.GetWorker() && !hasHealthCheck:
		pause = c.registry.cfg.WorkerDelay
	case starting:
		pause = min(firstCheck+time.Since(a.checks.since)/2, checkPause)
	default:
		pause = checkPause
	}
	c.after(pause, a)
}

// after sets the timer for a check after the pause. The caller holds Registry.mu.
func (c *checker) after(pause time.Duration, a *attachment) {
	starts := a.row.GetChildStarts()
	a.checks.stop()
	a.checks.timer = time.AfterFunc(pause, func() {
		c.registry.life.Go(func() { c.check(a, starts) })
	})
}

// check checks a child and sets the phase of its instance. starts identifies the child: it is the
// number of starts that the instance had reported when the check was scheduled.
func (c *checker) check(a *attachment, starts uint32) {
	r := c.registry
	r.mu.Lock()
	row := a.row
	isCurrent := c.isCurrent(a, starts)
	if !isCurrent {
		r.mu.Unlock()
		return
	}
	hasHealthCheck := a.checks.service.GetHealth() != nil
	if row.GetPhase() == deploymentpb.Phase_PHASE_READY && !hasHealthCheck && a.checks.failures == 0 {
		c.scheduleNext(a)
		r.mu.Unlock()
		c.probe(a, starts)
		return
	}
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
	default: // Too many checks are running.
		c.after(checkPause+rand.N(checkPause), a)
		r.mu.Unlock()
		return
	}
	r.mu.Unlock()
	var err error
	service := a.checks.service
	if r.cfg.Check != nil && (hasHealthCheck || !service.GetWorker()) {
		err = r.cfg.Check(r.life.Context(), row, service)
	}
	c.finish(a, starts, err)
}

// finish handles the result of a check and schedules the next one.
func (c *checker) finish(a *attachment, starts uint32, err error) {
	c.registry.mu.Lock()
	defer c.registry.mu.Unlock()
	if c.isCurrent(a, starts) {
		c.checked(a, err)
		c.scheduleNext(a)
	}
}

// probe asks a ready instance without a health check to report a port that refuses
// connections. A refusal counts as a failed check, so a real check follows soon.
func (c *checker) probe(a *attachment, starts uint32) {
	err := c.registry.cfg.Probe(a.inst.id, func(reason string) { c.finish(a, starts, &NotReadyError{reason}) })
	if err != nil {
		c.registry.cfg.Node.Logger.Debug("an instance could not be probed", "instance", a.inst.id, "error", err)
	}
}

// isCurrent reports whether the attachment is still the instance's stream, and the child that starts
// identifies still runs. The caller holds Registry.mu.
func (c *checker) isCurrent(a *attachment, starts uint32) bool {
	return c.registry.streams.Get(a.inst.id) == a && a.row.GetChildPid() != 0 && a.row.GetChildStarts() == starts
}

// checked handles the result of a check. A check that could not be made changes nothing. The
// caller holds Registry.mu.
func (c *checker) checked(a *attachment, err error) {
	var failed *NotReadyError
	switch {
	case err == nil:
		a.checks.failures = 0
		c.setPhase(a, deploymentpb.Phase_PHASE_READY, "")
		return
	case !errors.As(err, &failed):
		c.registry.cfg.Node.Logger.Debug("an instance could not be checked", "instance", a.inst.id, "error", err)
		return
	}
	a.checks.failures++
	limit := a.checks.service.StartLimit()
	phase := a.row.GetPhase()
	switch {
	case phase == deploymentpb.Phase_PHASE_STARTING && time.Since(a.checks.since) >= limit:
		reason := lateText(a.checks.service, a.row.GetPort(), a.checks.listening, failed)
		c.setPhase(a, deploymentpb.Phase_PHASE_UNREADY, reason)
	case phase == deploymentpb.Phase_PHASE_READY && a.checks.failures >= maxFailures:
		c.setPhase(a, deploymentpb.Phase_PHASE_UNREADY, failed.Reason)
	}
}

// setPhase records a new phase. The caller holds Registry.mu.
func (c *checker) setPhase(a *attachment, phase deploymentpb.Phase, reason string) {
	if a.row.GetPhase() != phase {
		c.registry.updateRow(a, func(row *deploymentpb.Instance) {
			row.Phase = phase
			row.PhaseReason = shorten.Prefix(reason, attach.MaxName)
		})
	}
}
