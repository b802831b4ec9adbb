package runner

import (
	"context"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/headtail"
)

const outputChunk = 31 << 10 // bytes of output per message

// JobOutput sends the output of an attempt whose runner is attached here, from
// offset on, until the attempt is over: the last message says so. It skips what
// this node no longer has. It fails with errs.NotFound if this node does not know
// the attempt, or not yet.
func (r *Registry) JobOutput(
	ctx context.Context, fence *deploymentpb.Fence, offset uint64, send func(*nodepb.JobOutputResponse) error,
) error {
	ctx, cancel := r.life.Bind(ctx)
	defer cancel()
	r.mu.Lock()
	buf := r.outputs[keyOf(fence)]
	r.mu.Unlock()
	if buf == nil {
		return errs.New(errs.NotFound,
			"attempt %d of job %s has no output on this node", fence.GetAttempt(), fence.GetJobId())
	}
	heartbeat := time.NewTicker(r.cfg.Heartbeat)
	defer heartbeat.Stop()
	for {
		data, at, closed, changed := buf.ReadFrom(offset, outputChunk)
		switch {
		case len(data) > 0:
			if err := send(&nodepb.JobOutputResponse{Data: data, Offset: at}); err != nil {
				return err
			}
			offset = at + uint64(len(data))
			continue
		case closed:
			return send(&nodepb.JobOutputResponse{Offset: offset, Ended: true})
		}
		select {
		case <-changed:
		case <-heartbeat.C:
			if err := send(&nodepb.JobOutputResponse{Offset: offset, Heartbeat: true}); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// output returns the buffer for the output of an attempt.
func (r *Registry) output(key workKey) *headtail.Buffer {
	r.mu.Lock()
	defer r.mu.Unlock()
	buf := r.outputs[key]
	if buf == nil {
		buf = headtail.New(r.cfg.OutputBytes)
		r.outputs[key] = buf
	}
	return buf
}

// removeOutputs removes the output of attempts that are over. Readers that have
// begun can still read to the end.
func (r *Registry) removeOutputs(tx *state.Tx) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, buf := range r.outputs {
		if job := tx.Job(key.jobID); job == nil || isOver(job, key) {
			buf.Close()
			delete(r.outputs, key)
		}
	}
}

// copyOutput writes the output that from holds to buf, at the same offsets.
func copyOutput(buf, from *headtail.Buffer) {
	var next uint64
	for {
		data, at, _, _ := from.ReadFrom(next, outputChunk)
		if len(data) == 0 {
			return
		}
		buf.WriteAt(data, at)
		next = at + uint64(len(data))
	}
}
