package instance

import (
	"cmp"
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
	// IsSilent says that the check has ended because its time was up.
	IsSilent bool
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
	hang      hang
	orderedAt time.Time // when the instance was last told to restart a hung child
}

// phaseOf returns the phase that follows from the state of a child. before is the last
// known row of the instance: while a child runs, only checks change its phase.
func phaseOf(child *entrypointpb.ChildState, before *deploymentpb.Instance) (deploymentpb.Phase, string) {
	exited := fmt.Sprintf("exited with code %d", child.GetExitCode())
	sameChild := child.GetPid() == before.GetChildPid() && child.GetStarts() == before.GetChildStarts()
	switch {
	case child.GetAsleep():
		return deploymentpb.Phase_PHASE_ASLEEP, ""
	case child.GetRestarting():
		return deploymentpb.Phase_PHASE_RESTARTING, exited
	case child.GetExited():
		return deploymentpb.Phase_PHASE_UNSPECIFIED, exited
	case before.GetPhase() == deploymentpb.Phase_PHASE_ASLEEP:
	case sameChild && before.GetPhase() != deploymentpb.Phase_PHASE_UNSPECIFIED:
		return before.GetPhase(), before.GetPhaseReason()
	}
	return deploymentpb.Phase_PHASE_STARTING, ""
}

// restartChecks begins to check a child that has been started, and ends the checks of a child
// that has exited. The caller holds mu.
func (r *Registry) restartChecks(a *attachment) {
	a.checks.stop()
	a.checks.since = time.Now()
	a.checks.failures = 0
	a.checks.hang = hang{wasReady: a.row.GetPhase() == deploymentpb.Phase_PHASE_READY}
	if a.row.GetChildPid() != 0 {
		r.scheduleCheck(a)
	}
}

func (c *checks) stop() {
	if c.timer != nil {
		c.timer.Stop()
		c.timer = nil
	}
}

// scheduleCheck sets the timer for the next check, if one is needed. The caller holds mu.
func (r *Registry) scheduleCheck(a *attachment) {
	service := a.checks.service
	phase := a.row.GetPhase()
	ready := phase == deploymentpb.Phase_PHASE_READY
	starting := phase == deploymentpb.Phase_PHASE_STARTING
	hasHealthCheck := service.GetHealth() != nil
	canProbe := !service.GetWorker() && r.cfg.Probe != nil
	var pause time.Duration
	switch {
	case ready && !hasHealthCheck && !canProbe:
		return
	case ready && (a.checks.failures == 0 || service.GetHealth().GetRetries() > 0):
		every := r.cfg.ProbeEvery
		if hasHealthCheck {
			every = service.GetHealth().Every()
		}
		pause = every - rand.N(every/10+1)
	case starting && service.GetWorker() && !hasHealthCheck:
		pause = r.cfg.WorkerDelay
	case starting:
		pause = min(firstCheck+time.Since(a.checks.since)/2, checkPause)
	default:
		pause = checkPause
	}
	r.checkAfter(pause, a)
}

// checkAfter sets the timer for a check after the pause. The caller holds mu.
func (r *Registry) checkAfter(pause time.Duration, a *attachment) {
	starts := a.row.GetChildStarts()
	a.checks.stop()
	a.checks.timer = time.AfterFunc(pause, func() {
		r.life.Go(func() { r.check(a, starts) })
	})
}

// check checks a child and sets the phase of its instance. starts identifies the child: it is the
// number of starts that the instance had reported when the check was scheduled.
func (r *Registry) check(a *attachment, starts uint32) {
	r.mu.Lock()
	row := a.row
	if !r.isCurrentChild(a, starts) {
		r.mu.Unlock()
		return
	}
	hasHealthCheck := a.checks.service.GetHealth() != nil
	if row.GetPhase() == deploymentpb.Phase_PHASE_READY && !hasHealthCheck && a.checks.failures == 0 {
		r.scheduleCheck(a)
		r.mu.Unlock()
		r.probe(a, starts)
		return
	}
	select {
	case r.checkSlots <- struct{}{}:
		defer func() { <-r.checkSlots }()
	default: // Too many checks are running.
		r.checkAfter(checkPause+rand.N(checkPause), a)
		r.mu.Unlock()
		return
	}
	patience := a.checks.hang.patience
	r.mu.Unlock()
	var err error
	service := a.checks.service
	if r.cfg.Check != nil && (hasHealthCheck || !service.GetWorker()) {
		err = r.checkPatiently(row, service, patience)
	}
	r.finishCheck(a, starts, err)
}

// finishCheck handles the result of a check and schedules the next one.
func (r *Registry) finishCheck(a *attachment, starts uint32, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isCurrentChild(a, starts) {
		r.applyCheckResult(a, err)
		r.scheduleCheck(a)
	}
}

// probe asks a ready instance without a health check to report a port that refuses
// connections. A refusal counts as a failed check, so a real check follows soon.
func (r *Registry) probe(a *attachment, starts uint32) {
	err := r.cfg.Probe(a.inst.id, func(reason string) { r.finishCheck(a, starts, &NotReadyError{Reason: reason}) })
	if err != nil {
		r.cfg.Node.Logger.Debug("an instance could not be probed", "instance", a.inst.id, "error", err)
	}
}

// isCurrentChild reports whether the attachment is still the instance's stream, and the child that starts
// identifies still runs. The caller holds mu.
func (r *Registry) isCurrentChild(a *attachment, starts uint32) bool {
	runs := a.row.GetChildPid() != 0 && a.row.GetPhase() != deploymentpb.Phase_PHASE_ASLEEP
	return r.streams.Get(a.inst.id) == a && runs && a.row.GetChildStarts() == starts
}

// applyCheckResult handles the result of a check. A check that could not be made changes nothing. The
// caller holds mu.
func (r *Registry) applyCheckResult(a *attachment, err error) {
	var failed *NotReadyError
	switch {
	case err == nil:
		a.checks.failures = 0
		a.checks.hang = hang{wasReady: true}
		r.setPhase(a, deploymentpb.Phase_PHASE_READY, "")
		return
	case !errors.As(err, &failed):
		r.cfg.Node.Logger.Debug("an instance could not be checked", "instance", a.inst.id, "error", err)
		return
	}

	// The check has waited in the same queue as the visitors. Without this instance, the others would be busier still.
	phase := a.row.GetPhase()
	if failed.IsSilent && phase == deploymentpb.Phase_PHASE_READY && r.visitorsOf(a.row).sinceAnswer < answerLasts {
		return
	}

	a.checks.failures++
	a.checks.hang.noteFailure(failed, phase, a.checks.service.GetHealth())
	limit := a.checks.service.StartLimit()
	allowed := cmp.Or(int(a.checks.service.GetHealth().GetRetries()), maxFailures)
	switch {
	case phase == deploymentpb.Phase_PHASE_STARTING && time.Since(a.checks.since) >= limit:
		reason := lateText(a.checks.service, a.row.GetPort(), a.checks.listening, failed)
		r.setPhase(a, deploymentpb.Phase_PHASE_UNREADY, reason)
	case phase == deploymentpb.Phase_PHASE_READY && a.checks.failures >= allowed:
		r.setPhase(a, deploymentpb.Phase_PHASE_UNREADY, failed.Reason)
	}
}

// setPhase records a new phase. The caller holds mu.
func (r *Registry) setPhase(a *attachment, phase deploymentpb.Phase, reason string) {
	if a.row.GetPhase() != phase {
		r.updateRow(a, func(row *deploymentpb.Instance) {
			row.Phase = phase
			row.PhaseReason = shorten.Prefix(reason, attach.MaxName)
		})
	}
}
