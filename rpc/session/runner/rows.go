package runner

import (
	"context"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// reconcilePause is the pause between two comparisons of the rows with the streams.
const reconcilePause = 100 * time.Millisecond

// recordAttach records a runner that is attached.
func (r *Registry) recordAttach(s *attachment) {
	r.recorder.Remove(s.row.GetId(), func(*commandpb.Command) bool { return true })
	cmd := &commandpb.Command{Kind: &commandpb.Command_RunnerAttach{
		RunnerAttach: &commandpb.RunnerAttach{Runner: s.row},
	}}
	r.recorder.Add(s.row.GetId(), cmd, func(err error) {
		if err != nil {
			s.End(errs.New(errs.KindOf(err), "runner session: the cluster refuses this runner: %w", err))
		}
	})
}

// recordDetach records that a runner has no stream here anymore. gone means that
// its process has ended.
func (r *Registry) recordDetach(row *runnerpb.Runner, gone bool) {
	r.recorder.Add(row.GetId(), &commandpb.Command{Kind: &commandpb.Command_RunnerDetach{
		RunnerDetach: &commandpb.RunnerDetach{
			Id:         row.GetId(),
			NodeId:     row.GetNodeId(),
			NodeBoot:   row.GetNodeBoot(),
			Generation: row.GetGeneration(),
			Gone:       gone,
		},
	}}, nil)
}

// reconcile records runners again whose rows were changed by another node or a
// restore: they were marked lost while this node could not be reached, or a backup was
// restored.
func (r *Registry) reconcile(ctx context.Context) error {
	return r.cfg.Node.Reconcile(ctx, reconcilePause, func(tx *state.Tx) bool {
		rows := tx.RunnersOfNode(r.cfg.Node.ID)
		r.mu.Lock()
		defer r.mu.Unlock()
		done := true
		for _, s := range r.streams.All() {
			if r.recorder.Waiting(s.row.GetId()) > 0 {
				done = false
				continue
			}
			row := r.cfg.Node.Store.Read().Runner(s.row.GetId())
			switch {
			case row.GetGeneration() > s.row.GetGeneration():
				s.End(errs.New(errs.StaleAttempt,
					"runner session: attached to another node by generation %d", row.GetGeneration()))
			case !r.isHere(row) || row.GetGeneration() != s.row.GetGeneration():
				r.recordAttach(s)
			}
		}
		for _, row := range rows {
			if r.isHere(row) && r.streams.Get(row.GetId()) == nil && r.recorder.Waiting(row.GetId()) == 0 {
				r.recordDetach(row, false)
			}
		}
		return done
	})
}

// isHere reports whether the state has the runner as attached to this node.
func (r *Registry) isHere(row *runnerpb.Runner) bool {
	thisNode := row.GetNodeId() == r.cfg.Node.ID && row.GetNodeBoot() == r.cfg.Node.BootID
	return thisNode && row.GetState() == runnerpb.State_STATE_ATTACHED
}
