package copies

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"waypoint/api/copiespb"
	"waypoint/errs"
	"waypoint/internal/shorten"
	"waypoint/internal/task"
)

// The cluster's limits for a report.
const (
	maxProblem = 1000 // bytes
	maxListed  = 64
)

// report changes what the cluster is told about this machine's part of the volume.
func (h *holder) report(change func(*copiespb.Holding)) {
	recorded := h.recorded()
	h.holding.update(func(holding **copiespb.Holding) {
		next := &copiespb.Holding{Generation: recorded.GetGeneration()} // for a failure before the first role begins
		proto.Merge(next, *holding)
		change(next)
		next.Integrity = h.service.health.get().of(h.id).integrity()
		if !proto.Equal(next, *holding) {
			*holding = next
		}
	})
}

// recorded returns the report that the cluster has.
func (h *holder) recorded() *copiespb.Holding {
	return h.volume().Holder(h.service.cluster.get().self).GetHolding()
}

// resetReport begins the report of a new role. The volume's size is kept until it has been measured again.
func (h *holder) resetReport(first *copiespb.Holding) {
	if first.GetWriting() {
		v := h.volume()
		for _, holder := range v.GetHolders() {
			first.Bytes = max(first.Bytes, holder.GetHolding().GetBytes())
		}
		// A pass must not be repeated once it is reported, since the job may then delete the plain volume.
		if recorded := h.recorded(); recorded.GetGeneration() == first.GetGeneration() {
			first.FilledPass = recorded.GetFilledPass()
			first.Shortage = recorded.GetShortage()
		}
	}
	h.holding.update(func(holding **copiespb.Holding) {
		first.Hung = (*holding).GetHung()
		first.Integrity = h.service.health.get().of(h.id).integrity()
		*holding = first
	})
}

// damageReporter renews the report of a holder whenever the machine learns something about damage of the volume.
type damageReporter struct{ holder *holder }

func (r damageReporter) run(ctx context.Context) error {
	h := r.holder
	h.holding.await(ctx, func(holding **copiespb.Holding) bool { return *holding != nil })
	for ctx.Err() == nil {
		known := h.service.health.get().Volumes[h.id]
		h.report(func(*copiespb.Holding) {})
		h.service.health.await(ctx, func(now *health) bool { return now.Volumes[h.id] != known })
	}
	return ctx.Err()
}

// sendReports sends each new report, and repeats one that the cluster does not have.
func (h *holder) sendReports(ctx context.Context) error {
	var sent *copiespb.Holding
	var sentAt time.Time
	isUnsent := func(holding **copiespb.Holding) bool { return *holding != sent }
	for ctx.Err() == nil {
		v := h.volume()
		if agrees(h.recorded(), sent) {
			awaitNewsOr(ctx, h, v, &h.holding, isUnsent)
		} else {
			h.holding.awaitFor(ctx, lateLimit, isUnsent)
		}
		holding := h.holding.get()
		// A call that has timed out can take effect after a later one.
		isOverwritten := !agrees(h.recorded(), holding) && time.Since(sentAt) >= lateLimit
		if holding == nil || (holding == sent && !isOverwritten) {
			continue
		}
		call, cancel := context.WithTimeout(ctx, callTimeout)
		_, err := h.service.cfg.API.Report(call, &copiespb.ReportRequest{Id: h.id, Holding: holding})
		cancel()
		if err != nil {
			h.warn(ctx, "failed to report about the volume", err)
			_ = task.Sleep(ctx, retryPause)
			continue
		}
		sent = holding
		sentAt = time.Now()
	}
	return ctx.Err()
}

// agrees reports whether two reports are equal in all that the cluster's decisions depend on.
func agrees(a, b *copiespb.Holding) bool {
	return a.GetGeneration() == b.GetGeneration() && a.GetRound().Compare(b.GetRound()) == 0 &&
		a.GetHung() == b.GetHung() && proto.Equal(a.GetIntegrity(), b.GetIntegrity()) &&
		equalSubpaths(a.GetSubpaths(), b.GetSubpaths()) && a.GetShortage().GetStage() == b.GetShortage().GetStage() &&
		a.GetCopiedCheckpoint() == b.GetCopiedCheckpoint() &&
		slices.EqualFunc(a.GetClones(), b.GetClones(), func(x, y *copiespb.CloneReport) bool { return proto.Equal(x, y) }) &&
		a.GetWriting() == b.GetWriting() && a.GetBroken() == b.GetBroken() && a.GetDeleted() == b.GetDeleted()
}

// describe returns an error as one line that fits a report, or "" for nil.
func describe(err error) string {
	if err == nil {
		return ""
	}
	if isConnectionError(err) {
		return "no connection between the machines" // The log has gRPC's own words.
	}
	line := strings.ReplaceAll(err.Error(), "\n", "; ")
	return shorten.Bytes(strings.ToValidUTF8(line, "?"), maxProblem)
}

// isConnectionError reports whether a call between machines has ended without an answer, as while one of them boots.
func isConnectionError(err error) bool {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	_, isCall := status.FromError(err)
	hasEnded := errs.Is(err, errs.Unavailable) || errs.Is(err, errs.Deadline) || errs.Is(err, errs.Canceled)
	return isCall && hasEnded && !errs.Answered(err)
}
