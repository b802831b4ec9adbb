package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/pace"
	"waypoint/protocol"
)

// announcer records this start in the cluster's state, and saves the addresses of the
// others for the next start.
type announcer struct {
	cfg   *Config
	ready chan struct{} // closed when the start is recorded
}

// run announces this start, however long that takes, until ctx ends. It returns
// ErrRemoved if this node is no longer a member.
func (a *announcer) run(ctx context.Context) error {
	for range pace.Backoff(ctx, 100*time.Millisecond, 5*time.Second) {
		err := a.announce(ctx)
		switch errs.KindOf(err) {
		case 0:
			close(a.ready)
			return nil
		case errs.Unauthenticated, errs.NotFound:
			return fmt.Errorf("%w: %w", ErrRemoved, err)
		}
		a.cfg.Logger.Warn("cannot announce this start to the cluster yet", "error", err)
	}
	return nil
}

func (a *announcer) announce(ctx context.Context) error {
	// Wait until this node's row and the time are current. Apply reports errors.
	_ = a.cfg.Consensus.ReadBarrier(ctx)
	id := a.cfg.Self.GetId()

	// A restart must neither prolong a probation nor end a hold. The record of another release means nothing.
	var probation *clusterpb.Probation
	old := a.cfg.Store.Read().Node(id)
	if protocol.CompareReleases(old.GetBuild().GetRelease(), a.cfg.Self.GetBuild().GetRelease()) == 0 {
		probation = old.GetProbation()
	}
	if err := a.upsert(ctx, probation); err != nil {
		return err
	}

	// Instances and runners attached to earlier runs of this node are lost.
	_, err := a.cfg.Consensus.Apply(ctx, &commandpb.Command{
		RequestId: ids.At(a.cfg.Consensus.Clock.Now()),
		TokenId:   commandpb.NodeTokenID(id),
		Kind: &commandpb.Command_NodeLost{NodeLost: &commandpb.NodeLost{
			NodeId:     id,
			BootId:     a.cfg.Self.GetBootId(),
			OtherBoots: true,
		}},
	})
	return err
}

// upsert writes this node's row.
func (a *announcer) upsert(ctx context.Context, probation *clusterpb.Probation) error {
	id := a.cfg.Self.GetId()
	now := a.cfg.Consensus.Clock.Now()
	row := proto.CloneOf(a.cfg.Self)
	row.JoinedAt = a.cfg.Store.Read().Node(id).GetJoinedAt()
	row.BootedAt = timestamppb.New(now)
	row.Serial = a.cfg.Identity.Certificate().Leaf.SerialNumber.Text(16)
	row.Probation = probation

	_, err := a.cfg.Consensus.Apply(ctx, &commandpb.Command{
		RequestId: ids.At(now),
		TokenId:   commandpb.NodeTokenID(id),
		Kind:      &commandpb.Command_NodeUpsert{NodeUpsert: &commandpb.NodeUpsert{Node: row}},
	})
	return err
}

// saveAddresses saves the members' addresses whenever they change, until ctx ends.
// After a restart of all nodes there is no leader and the state is not replayed, so
// this is how they find each other.
func (a *announcer) saveAddresses(ctx context.Context) error {
	next := *a.cfg.Addresses
	saved := false
	for {
		ws := state.NewWatchSet()
		peers := a.cfg.Peers.Members(a.cfg.Store.Read().Watch(ws))
		if !saved || !slices.Equal(next.Peers, peers) {
			next.Peers = peers
			if err := a.cfg.Dir.SaveAddresses(&next); err != nil {
				return errs.New(errs.Internal, "save the members' addresses: %w", err)
			}
			saved = true
			a.cfg.Changes.Notify()
		}
		if ws.Wait(ctx) != nil {
			return nil
		}
	}
}
