package instance

import (
	"bytes"
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/fsm/state"
)

// grantDebounce is the pause between two reads of the restart grants, so that
// many are handled at a time.
const grantDebounce = 20 * time.Millisecond

// sendGrants sends new restart grants in the state to the instances that are
// attached here. It runs until ctx ends.
func (r *Registry) sendGrants(ctx context.Context) error {
	return r.cfg.Node.Reconcile(ctx, grantDebounce, func(tx *state.Tx) bool {
		for _, row := range tx.InstancesToRestart(r.cfg.Node.ID) {
			r.mu.Lock()
			if a := r.streams.Get(row.GetId()); a != nil {
				a.sendGrant(row)
			}
			r.mu.Unlock()
		}
		return true
	})
}

// sendGrant sends the instance the restart grant in its replicated row, unless that grant
// was sent already or the instance has reported something newer. The instance's open requests
// finish first; new requests go elsewhere because the grant is in the state. A repeated message does no
// harm, because the instance restarts its child only if the number of starts matches
// the grant. The caller holds Registry.mu.
func (a *attachment) sendGrant(row *deploymentpb.Instance) {
	grant := row.GetRestartGrant()
	sameStream := row.GetNodeBoot() == a.row.GetNodeBoot() && row.GetGeneration() == a.row.GetGeneration()
	sameChild := grant.GetStarts() == a.row.GetChildStarts()
	wantsRestart := len(a.row.GetRestartWanted()) > 0 && bytes.Equal(grant.GetConfig(), a.row.GetRestartWanted())
	if !sameStream || !sameChild || !wantsRestart || proto.Equal(a.grant, grant) {
		return
	}
	a.grant = grant
	r := a.registry
	r.life.Go(func() {
		r.cfg.Drain(r.life.Context(), row, false)
		r.mu.Lock()
		defer r.mu.Unlock()
		if a.grant == grant {
			restart := &entrypointpb.Restart{Starts: grant.GetStarts()}
			a.out.setRestart(&entrypointpb.Down{Kind: &entrypointpb.Down_Restart{Restart: restart}})
		}
	})
}

// resendGrant sends the restart grant again when the instance wants to restart
// for another configuration than before, or wants to restart again. The instance has ignored any
// grant that came while it wanted no restart. The caller holds Registry.mu.
func (a *attachment) resendGrant() {
	a.grant = nil
	row := a.registry.cfg.Node.Store.Read().Instance(a.row.GetId())
	if row.RestartDue() {
		a.sendGrant(row)
	}
}
