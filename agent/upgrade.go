package agent

import (
	"context"

	"waypoint/agent/probation"
	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/rpc/diagnosis/problems"
	"waypoint/version"
)

// lookAfterUpgrade does what a server has to do after its own upgrade. It returns when the release is final.
func (a *Agent) lookAfterUpgrade(ctx context.Context) error {
	a.stayDrained(ctx)
	return a.probation.Run(ctx)
}

// stayDrained drains this server again if its machine is drained for an upgrade. A restart ends the drain of a server, but
// its new programs should get no visitors before they have been tried. The leader may be too old to see to that.
func (a *Agent) stayDrained(ctx context.Context) {
	c := a.cluster
	select {
	case <-c.Membership.Ready():
	case <-ctx.Done():
		return
	}

	tx := a.node.Store.Read()
	m := tx.MachineWithDrain()
	isUpgraded := m.GetDrain().GetReason() == machinepb.Drain_REASON_UPGRADE && m.GetDrain().GetPhase() == machinepb.Drain_PHASE_DRAINED
	if !isUpgraded || m.GetServer() != c.Self.GetName() || len(tx.Nodes()) == 1 {
		return
	}

	_, err := c.Consensus.Apply(ctx, &commandpb.Command{
		RequestId: ids.At(c.Consensus.Clock.Now()),
		TokenId:   commandpb.NodeTokenID(c.Self.GetId()),
		Kind:      &commandpb.Command_NodeDrain{NodeDrain: &commandpb.NodeDrain{Id: c.Self.GetId()}},
	})
	if err != nil && ctx.Err() == nil {
		a.logger.Warn("this server takes clients although its machine is drained", "error", err)
	}
}

// newProbation makes the part that takes this server through the probation of its release.
func (a *Agent) newProbation(store *state.Store) *probation.Keeper {
	c := a.cluster
	logger := a.logger.Named("probation")
	input := func() problems.Input {
		return problems.Input{
			State:    store.Read(),
			Now:      c.Consensus.Clock.Now(),
			Servers:  c.Membership.Roster.Members(),
			Vitals:   a.allVitals.Latest(),
			URL:      a.edge.ShownURL,
			Restarts: a.restarts.Latest(),
		}
	}

	return &probation.Keeper{Config: probation.Config{
		NodeID:        c.Self.GetId(),
		Build:         version.Build(),
		Store:         store,
		Ready:         c.Membership.Ready(),
		Now:           c.Consensus.Clock.Now,
		Leads:         func() bool { return c.Consensus.Leading() != nil },
		Record:        c.Membership.RecordProbation,
		KnownProblems: func() []uint64 { return problems.BeforeUpgrade(input()) },
		HasWorsened:   func(known []uint64) bool { return len(problems.SinceUpgrade(input(), known)) > 0 },
		Commit: func(ctx context.Context) error {
			// This is the last state that the previous release can restore. A full disk must not block all upgrades.
			if err := a.archives.SaveNow(ctx); err != nil {
				logger.Warn("finalizing the upgrade without a last snapshot archive", "error", err)
			}
			return c.MarkRelease()
		},
		Logger: logger,
	}}
}
