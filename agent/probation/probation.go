// Package probation takes a server through the probation of a new release, until the upgrade is finalized.
//
// Each server writes only its own record, and copies into it what the others have decided. So a hold outlasts the
// server that was asked for it. Finalizing has two phases: every server shuts the previous release out of its data and
// records that, and only then does the leader raise the node protocol.
//
// It must not know how records reach the cluster, nor what makes a problem.
package probation

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/clusterpb"
	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/protocol"
	"waypoint/protocol/upgrade"
)

const (
	// lookEvery is the longest time between two looks at the clock and the problems.
	lookEvery = 30 * time.Second
	// calmTime is how long one leader must have seen no new problem. A leader that keeps crashing never gets that far.
	calmTime = 10 * time.Minute
)

// Config has what a Keeper needs of its node.
type Config struct {
	NodeID string
	Build  *versionpb.Build
	Store  *state.Store
	Ready  <-chan struct{}  // closed when the cluster knows of this start
	Now    func() time.Time // the cluster's time
	Leads  func() bool
	// Record replaces this server's record.
	Record func(context.Context, *clusterpb.Probation) error
	// KnownProblems returns a value for Probation.known_problems, and HasWorsened compares the cluster with that.
	KnownProblems func() []uint64
	HasWorsened   func(known []uint64) bool
	// Commit shuts the previous release out of this server's data.
	Commit func(context.Context) error
	Logger hclog.Logger
}

// Keeper keeps this server's record.
type Keeper struct {
	Config

	recording sync.Mutex
	calmSince time.Time // zero unless this server leads, and sees no new problem near the end of the probation
}

// Run returns when this release is final, or when ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	select {
	case <-k.Ready:
	case <-ctx.Done():
		return nil
	}

	for ctx.Err() == nil && k.Store.Meta().NodeVersion < k.Build.GetRanges().GetNode().GetCurrent() {
		watch := state.NewWatchSet()
		if p := k.current(k.Store.Read().Watch(watch)); p != nil {
			isOver := k.isOver(p)
			err := k.update(ctx, func(r *clusterpb.Probation) { r.Finalizing = r.GetFinalizing() || (isOver && !r.GetHeld()) })
			if err != nil && ctx.Err() == nil {
				k.Logger.Warn("cannot record the probation of this release, retrying", "error", err)
			}
		}
		watch.WaitTimeout(ctx, lookEvery)
	}
	return nil
}

// current returns the probation of this server's release, or nil.
func (k *Keeper) current(tx *state.Tx) *upgrade.Probation {
	p := upgrade.ProbationOf(tx.Nodes(), tx.Meta().NodeVersion)
	if p == nil || protocol.CompareReleases(p.Release, k.Build.GetRelease()) != 0 {
		return nil
	}
	return p
}

// isOver reports whether this server leads, and may finalize the upgrade without being asked.
func (k *Keeper) isOver(p *upgrade.Probation) bool {
	now := k.Now()
	if !k.Leads() || !p.IsDue(now.Add(calmTime)) || k.HasWorsened(p.Newest.GetKnownProblems()) {
		k.calmSince = time.Time{}
		return false
	}

	if k.calmSince.IsZero() {
		k.calmSince = time.Now()
	}
	return p.IsDue(now) && time.Since(k.calmSince) >= calmTime
}

// update brings this server's record up to date with those of the others, and applies a change to it.
func (k *Keeper) update(ctx context.Context, change func(*clusterpb.Probation)) error {
	k.recording.Lock()
	defer k.recording.Unlock()

	tx := k.Store.Read()
	p := k.current(tx)
	if p == nil {
		return nil
	}

	old := tx.Node(k.NodeID).GetProbation()
	record := &clusterpb.Probation{
		Release:       k.Build.GetRelease(),
		Since:         old.GetSince(),
		KnownProblems: p.Newest.GetKnownProblems(),
		Held:          p.Held,
		HeldSetAt:     p.Newest.GetHeldSetAt(),
		Finalizing:    p.Finalizing,
	}
	if old.GetRelease() != record.GetRelease() { // A patch gets a whole day too.
		record.Since = timestamppb.New(k.Now())
	}
	if p.Newest == nil {
		record.KnownProblems = k.KnownProblems()
	}
	change(record)
	if proto.Equal(record, old) {
		return nil
	}

	if record.GetFinalizing() {
		if err := k.Commit(ctx); err != nil {
			return err
		}
	}
	return k.Record(ctx, record)
}

// Hold keeps the cluster from finalizing the upgrade by itself, or lets it do so again. The state must be current.
func (k *Keeper) Hold(ctx context.Context, held bool) (*upgrade.Probation, error) {
	p, err := k.decidable()
	if err != nil {
		return nil, err
	}

	err = k.update(ctx, func(r *clusterpb.Probation) {
		// The newest record counts, and the clock of the server that has set the last one may be ahead.
		at := max(k.Now().UnixNano(), r.GetHeldSetAt().AsTime().UnixNano()+1)
		r.Held, r.HeldSetAt = held, timestamppb.New(time.Unix(0, at))
	})
	if err != nil {
		return nil, fmt.Errorf("record the hold: %w", err)
	}

	if after := k.current(k.Store.Read()); after == nil || after.Finalizing {
		return nil, errs.New(errs.Conflict, "it is too late: the upgrade to %s is being finalized", p.Release)
	}
	return p, nil
}

// Finalize begins to finalize the upgrade. The state must be current.
func (k *Keeper) Finalize(ctx context.Context) error {
	if _, err := k.decidable(); err != nil {
		return err
	}
	return k.update(ctx, func(r *clusterpb.Probation) { r.Finalizing = true })
}

// decidable returns the probation, or the reason why an admin cannot decide about its end now.
func (k *Keeper) decidable() (*upgrade.Probation, error) {
	select {
	case <-k.Ready:
	default:
		return nil, errs.New(errs.Unavailable, "this server is still starting")
	}

	tx := k.Store.Read()
	p := upgrade.ProbationOf(tx.Nodes(), tx.Meta().NodeVersion)
	switch {
	case p == nil:
		return nil, errs.New(errs.Conflict, "no release is on probation")
	case len(p.Waiting) > 0:
		return nil, errs.New(errs.Conflict, "the upgrade to %s has not reached %s, and is not finalized before it has: "+
			"upgrade the remaining servers first", p.Release, strings.Join(p.Waiting, ", "))
	}
	return p, nil
}
