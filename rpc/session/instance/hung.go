package instance

import (
	"context"
	"fmt"
	"math"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/internal/pace"
)

// This file tells an app that hangs from one that is only slow, and restarts the former.

const (
	// answerLasts is how long an answer to a visitor outweighs a late check. The servers tell each other every 10 s.
	answerLasts = 20 * time.Second
	// maxPatience is the longest that the check of an unready instance waits for a sign of life.
	maxPatience = time.Minute
	// maxAwaited is how long one request may keep an app from answering others while its visitor waits. Some apps
	// migrate their data in a request.
	maxAwaited = 15 * time.Minute
	// turnsPerHang divides Config.HungAfter into the turns in which one instance of a deployment may be restarted.
	turnsPerHang = 6
)

// hang is what the checks of a child say about whether it hangs.
type hang struct {
	wasReady    bool          // so it is not still starting or migrating
	silentSince time.Time     // since when all checks have run out of time; zero if the last one has not
	patience    time.Duration // how long the next check waits; 0: for its timeout
}

// noteFailure lets the checks of a silent app wait longer and longer. Each check that is given up stays in the app's
// queue, so quick repeats would bury an app that is only slow.
func (h *hang) noteFailure(failed *NotReadyError, phase deploymentpb.Phase, check *deploymentpb.HealthCheck) {
	if !failed.IsSilent {
		h.silentSince = time.Time{}
		return
	}

	if h.silentSince.IsZero() {
		h.silentSince = time.Now()
	}
	if h.wasReady && phase == deploymentpb.Phase_PHASE_UNREADY {
		h.patience = min(2*max(h.patience, check.Limit()), maxPatience)
	}
}

// checkPatiently makes a check that may wait for longer than its timeout. A late answer fails, but is not silent.
func (r *Registry) checkPatiently(row *deploymentpb.Instance, service *deploymentpb.Service, patience time.Duration) error {
	timeout := service.GetHealth().Limit()
	if patience <= timeout {
		return r.cfg.Check(r.life.Context(), row, service)
	}

	patient := proto.CloneOf(service)
	patient.Health.Timeout = durationpb.New(patience)
	began := time.Now()
	err := r.cfg.Check(r.life.Context(), row, patient)
	if err == nil && time.Since(began) > timeout {
		return &NotReadyError{Reason: fmt.Sprintf("the health check takes longer than %s", timeout)}
	}
	return err
}

// visitors is what the visitors of all servers have got from the running child of an instance.
type visitors struct {
	hasAnswered bool
	sinceAnswer time.Duration // the longest duration if it has not answered
	silentFor   time.Duration // how long requests have been without an answer at some server
	isAwaited   bool
}

func (r *Registry) visitorsOf(row *deploymentpb.Instance) visitors {
	now := r.cfg.Node.Now()
	sum := visitors{sinceAnswer: math.MaxInt64}
	for _, server := range r.cfg.Vitals() {
		seen := server.GetVitals().GetInstances()[row.GetId()]
		if seen.GetChildStarts() != row.GetChildStarts() {
			continue
		}

		if at := seen.GetAnsweredAt(); at != nil {
			sum.hasAnswered = true
			sum.sinceAnswer = min(sum.sinceAnswer, now.Sub(at.AsTime()))
		}
		if since := seen.GetSilentSince(); since != nil {
			sum.silentFor = max(sum.silentFor, now.Sub(since.AsTime()))
			sum.isAwaited = sum.isAwaited || seen.GetIsAwaited()
		}
	}
	return sum
}

// restartHung restarts the apps that hang, until ctx ends.
func (r *Registry) restartHung(ctx context.Context) error {
	turn := r.cfg.HungAfter / turnsPerHang
	for range pace.Ticks(ctx, turn/2) {
		for _, a := range r.streams.All() {
			r.mu.Lock()
			if r.isHung(a) && r.hasTurn(a.row, turn) {
				r.cfg.Node.Logger.Warn("restarting an app that answers nobody", "app", a.row.GetApp().GetApp(), "instance", a.inst.id)
				restart := &entrypointpb.Restart{Starts: a.row.GetChildStarts(), Hung: true}
				a.out.setRestart(&entrypointpb.Down{Kind: &entrypointpb.Down_Restart{Restart: restart}})

				// The order is repeated only if the child is still there after the same time again.
				a.checks.orderedAt = time.Now()
			}
			r.mu.Unlock()
		}
	}
	return ctx.Err()
}

// isHung reports whether an app that has worked answers neither checks nor visitors. The caller holds mu.
func (r *Registry) isHung(a *attachment) bool {
	// A worker may be a database in a long recovery, or in the middle of a job.
	service, limit := a.checks.service, r.cfg.HungAfter
	if service.GetWorker() || !r.isCurrentChild(a, a.row.GetChildStarts()) || time.Since(a.checks.orderedAt) < limit {
		return false
	}

	// The kernel accepts connections for an app that hangs, so only its visitors can show that.
	hasRealCheck := service.GetHealth().GetHttp() != "" || len(service.GetHealth().GetCommand()) > 0
	h := a.checks.hang
	failsChecks := a.row.GetPhase() == deploymentpb.Phase_PHASE_UNREADY && !h.silentSince.IsZero() && time.Since(h.silentSince) >= limit
	if hasRealCheck && !(h.wasReady && failsChecks) {
		return false
	}

	v := r.visitorsOf(a.row)
	if v.sinceAnswer < limit || (v.isAwaited && v.silentFor < maxAwaited) {
		return false
	}
	return hasRealCheck || (v.hasAnswered && v.silentFor >= limit)
}

// hasTurn lets the instances of a deployment restart one after the other, although each home node decides alone. If all
// hang, the cause is often one that they share, and that a rush of starts would make worse.
func (r *Registry) hasTurn(row *deploymentpb.Instance, turn time.Duration) bool {
	now := r.cfg.Node.Now()
	rank, silent := int64(0), int64(1)
	for _, other := range r.cfg.Node.Store.Read().AttachedInstances(row.GetDeploymentId()) {
		if other.GetId() == row.GetId() {
			continue
		}
		if other.GetChildStarts() > 1 && now.Sub(other.GetChildSince().AsTime()) < turn {
			return false
		}

		if other.GetPhase() == deploymentpb.Phase_PHASE_UNREADY || r.visitorsOf(other).silentFor >= turn {
			silent++
			if other.GetId() < row.GetId() {
				rank++
			}
		}
	}
	return now.UnixNano()/int64(turn)%silent == rank
}
