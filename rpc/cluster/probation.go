package cluster

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/clusterpb"
	"waypoint/errs"
	"waypoint/internal/pace"
	"waypoint/protocol/upgrade"
	"waypoint/version"
)

const (
	// finalizeLimit is how long a call waits for the other servers. They go on without it.
	finalizeLimit = 20 * time.Second
	finalizePoll  = 100 * time.Millisecond
)

// Probation takes an admin's decisions about the release that is on probation.
type Probation interface {
	// Hold keeps the cluster from finalizing the upgrade by itself, or lets it do so again.
	Hold(ctx context.Context, held bool) (*upgrade.Probation, error)
	// Finalize begins to finalize the upgrade.
	Finalize(ctx context.Context) error
}

// HoldUpgrade keeps a release on probation, or ends that.
func (s *Service) HoldUpgrade(ctx context.Context, req *clusterpb.HoldUpgradeRequest) (*clusterpb.HoldUpgradeResponse, error) {
	if _, err := s.cfg.State.Read(ctx); err != nil {
		return nil, err
	}

	p, err := s.cfg.Probation.Hold(ctx, !req.GetCancel())
	if err != nil {
		return nil, err
	}
	return &clusterpb.HoldUpgradeResponse{Release: p.Release, EndsAt: timestamppb.New(p.EndsAt)}, nil
}

// FinalizeUpgrade ends a probation, and waits until the new version of the node protocol is active.
func (s *Service) FinalizeUpgrade(
	ctx context.Context, _ *clusterpb.FinalizeUpgradeRequest,
) (*clusterpb.FinalizeUpgradeResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	before := tx.Meta().NodeVersion
	p := upgrade.ProbationOf(tx.Nodes(), before)
	if p == nil {
		return &clusterpb.FinalizeUpgradeResponse{Release: version.Release, ActiveNodeVersion: before, Unchanged: true}, nil
	}

	// A server that is down may be down because of the release, or on its way back to the previous one.
	s.cfg.Roster.Refresh(ctx)
	for _, m := range s.cfg.Roster.Members() {
		if isDown(m) {
			return nil, errs.New(errs.Conflict, "server %s does not respond, and all servers must take part: "+
				"bring it back or remove it first", m.GetNode().GetName())
		}
	}
	if err := s.cfg.Probation.Finalize(ctx); err != nil {
		return nil, err
	}

	waiting, cancel := context.WithTimeout(ctx, finalizeLimit)
	defer cancel()
	for range pace.Attempts(waiting, finalizePoll) {
		if active := s.cfg.State.ReadLocal(ctx).Meta().NodeVersion; active > before {
			return &clusterpb.FinalizeUpgradeResponse{Release: p.Release, ActiveNodeVersion: active}, nil
		}
	}
	return nil, errs.New(errs.Deadline, "the servers have begun to finalize the upgrade, and go on by themselves: "+
		`"waypoint status" shows whether they are done`)
}
