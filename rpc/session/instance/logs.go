package instance

import (
	"context"
	"errors"
	"io"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/api/logspb"
	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/internal/logs"
)

const (
	logBatchLines = 2000
	logBatchBytes = 64 << 10 // small, because each stalled reader holds one batch in memory
)

// addLogs adds the lines that an instance sends to its ring, from which readers
// get them.
func (r *Registry) addLogs(inst *instance, batch *entrypointpb.LogBatch) {
	ring := inst.ring
	r.received.Add(uint64(len(batch.GetLines())))
	// If the ring is empty, another node may have received the lines that the instance has dropped.
	if lost := batch.GetDroppedLines(); lost > 0 && ring.Last() > 0 {
		r.dropped.Add(lost)
	}
	before := ring.Size()
	if lines := batch.GetLines(); len(lines) == 0 || lines[0].GetSeq() > ring.Last() {
		ring.Lost(batch.GetDroppedBytes())
	}
	fresh := batch.GetLines()[:0]
	for _, l := range batch.GetLines() {
		l.Request = nil // Only the URL service may log requests.
		if ring.Append(l) {
			fresh = append(fresh, l)
		}
	}
	if r.cfg.Collect != nil && len(fresh) > 0 {
		r.cfg.Collect(inst.deployment, inst.id, fresh...)
	}
	// Lines that are dropped at the same time are not subtracted, so logBytes is never too low.
	grown := ring.Size() - before
	if grown <= 0 {
		return
	}
	if total := r.logBytes.Add(int64(grown)); total > r.cfg.LogBudget {
		r.reclaim()
	}
}

// Logs sends the lines of one instance whose home this node is or was. With
// follow it continues until ctx ends, the instance has exited, or this node has removed
// its lines. The last batch says whether the instance has exited. Logs fails with
// KIND_NOT_FOUND if this node has no lines of the instance.
func (r *Registry) Logs(ctx context.Context, req *nodepb.LogsRequest, send func(*nodepb.LogsResponse) error) error {
	ctx, cancel := r.life.Bind(ctx)
	defer cancel()
	r.mu.Lock()
	inst := r.byID[req.GetInstanceId()]
	r.mu.Unlock()
	if inst == nil {
		return errs.New(errs.NotFound, "logs: this node holds no lines of instance %s", req.GetInstanceId())
	}
	var reader *logs.Reader
	if req.GetHasAfter() {
		reader = inst.ring.Reader(req.GetAfter())
	} else {
		reader = inst.ring.Tail(int(req.GetTail()), req.GetSince())
	}
	for {
		batch, err := r.nextBatch(ctx, inst, reader, req.GetFollow())
		if err != nil {
			return err
		}
		if batch == nil {
			return nil
		}
		if err := send(batch); err != nil {
			return err
		}
		if batch.GetBatch().GetEnded() {
			return nil
		}
	}
}

// CountLines counts the lines of instances whose home this node is or was, in each
// step of time, until ctx ends.
func (r *Registry) CountLines(ctx context.Context, req *nodepb.CountLinesRequest) *nodepb.CountLinesResponse {
	var list []*instance
	r.mu.Lock()
	for _, id := range req.GetInstanceIds() {
		if inst := r.byID[id]; inst != nil {
			list = append(list, inst)
		}
	}
	r.mu.Unlock()
	response := &nodepb.CountLinesResponse{}
	byID := map[string]*logspb.Volume{}
	for _, inst := range list {
		if ctx.Err() != nil {
			break
		}
		volume := byID[inst.deployment]
		if volume == nil {
			volume = &logspb.Volume{DeploymentId: inst.deployment, Lines: make([]uint64, req.GetSteps())}
			byID[inst.deployment] = volume
			response.Deployments = append(response.Deployments, volume)
		}
		inst.ring.Count(req.GetStart(), time.Duration(req.GetStep()), volume.GetLines())
	}
	return response
}

// nextBatch returns what to send next, or nil if the stream is to end.
func (r *Registry) nextBatch(
	ctx context.Context, inst *instance, reader *logs.Reader, follow bool,
) (*nodepb.LogsResponse, error) {
	lines, gap, err := reader.TryNext(logBatchLines, logBatchBytes)
	if err == nil && lines == nil && gap == nil {
		if !follow {
			return nil, nil
		}
		bounded, cancel := context.WithTimeout(ctx, r.cfg.Heartbeat)
		defer cancel()
		lines, gap, err = reader.Next(bounded, logBatchLines, logBatchBytes)
	}
	switch {
	case errors.Is(err, io.EOF):
		r.mu.Lock()
		exited := inst.exited
		r.mu.Unlock()
		if !exited {
			return nil, nil
		}
		return &nodepb.LogsResponse{Batch: &logspb.Batch{InstanceId: inst.id, Ended: true}}, nil
	case err != nil && ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		return &nodepb.LogsResponse{Heartbeat: true}, nil
	}
	return &nodepb.LogsResponse{Batch: &logspb.Batch{InstanceId: inst.id, Lines: lines, Gap: gap}}, nil
}
