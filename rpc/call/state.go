package call

import (
	"context"
	"time"

	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm"
	"waypoint/fsm/state"
)

// appliedWait bounds how long a call waits until this node has applied its write.
const appliedWait = 5 * time.Second

// Consensus is how this node agrees with the others; package cluster/consensus implements it.
type Consensus interface {
	// ReadBarrier returns once the local state contains every write that any node
	// acknowledged before the call. Without a quorum it fails with KIND_UNAVAILABLE.
	ReadBarrier(ctx context.Context) error
	// Apply applies a command to the cluster's state. Refusals and failures are
	// both errors of package errs; the result's Index is set.
	Apply(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error)
}

// State lets services read and write the replicated state. Its methods act on behalf of the call in their context.
type State struct {
	store     *state.Store
	consensus Consensus
}

// NewState returns a State that reads from store, this node's copy of the state, and writes through consensus.
func NewState(store *state.Store, consensus Consensus) *State {
	return &State{store: store, consensus: consensus}
}

// Read returns a view that contains every write acknowledged before the call, or the local state as it is if the call
// allows stale data. The view omits the objects that the caller is not allowed to see.
func (s *State) Read(ctx context.Context) (*state.Tx, error) {
	if !From(ctx).Stale {
		if err := s.consensus.ReadBarrier(ctx); err != nil {
			return nil, err
		}
	}
	return s.ReadLocal(ctx), nil
}

// ReadLocal is Read without the read barrier, for watches and for calls that must work without a quorum. The view may
// be stale.
func (s *State) ReadLocal(ctx context.Context) *state.Tx {
	return s.store.Read().For(From(ctx).Scope)
}

// WriteAs applies one of the several commands of a stream under the caller's token, and a request ID of its own.
func (s *State) WriteAs(ctx context.Context, requestID string, kind commandpb.Kind) error {
	_, err := s.consensus.Apply(ctx, &commandpb.Command{RequestId: requestID, TokenId: From(ctx).TokenID, Kind: kind})
	return err
}

// Write applies the call's one command under its request id and token, and returns the rows that it changed, if
// fsm.Rows has any for the command's kind. Usually the command's result contains the rows. The result of a retry does
// not, so Write then reads the rows from the state, and omits rows that were removed in the meantime.
func (s *State) Write(ctx context.Context, kind commandpb.Kind) (*commandpb.Rows, error) {
	info := From(ctx)
	command := &commandpb.Command{RequestId: info.RequestID, TokenId: info.TokenID, Kind: kind}
	result, err := s.consensus.Apply(ctx, command)
	if err != nil {
		return nil, err
	}
	info.Observe(result.GetIndex())
	if result.GetRows() != nil {
		return result.GetRows(), nil
	}
	if fsm.Rows(s.store.Read(), kind) == nil {
		return nil, nil // This kind of command returns no rows, so there is no need to wait until it is applied here.
	}
	tx, err := s.at(ctx, result.GetIndex())
	if err != nil {
		return nil, err
	}
	return fsm.Rows(tx, kind), nil
}

// at returns a view that contains the write at the given index. If this node does
// not apply it in time, at returns errs.OutcomeUnknown.
func (s *State) at(ctx context.Context, index uint64) (*state.Tx, error) {
	epoch, applied := s.store.Index()
	if applied >= index {
		return s.store.Read(), nil
	}
	bounded, cancel := context.WithTimeout(ctx, appliedWait)
	defer cancel()
	if err := s.store.WaitIndex(bounded, epoch, index); err != nil {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		// The kind is not Unavailable, which would mean that nothing was written.
		return nil, errs.New(errs.OutcomeUnknown,
			"the change was applied, but this node has not caught up with it within %s: read it from another node: %w",
			appliedWait, err)
	}
	return s.store.Read(), nil
}
