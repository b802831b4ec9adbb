// Package activity knows when the deployments that may sleep were last used through this node, and wakes them.
//
// A user of a deployment first calls Tracker.Begin, and then checks in the state that the deployment is awake. The
// leader does the reverse: it first records that the deployment is idle, and then asks each node's Tracker.UnusedFor.
// So at least one of the two notices the other.
//
// It must not know what the uses are, nor when deployments sleep.
//
// Together with agent/leader/sleep.decide and fsm.deploymentsSleep, this order of steps ensures that no app is stopped
// for sleep while a server that the leader reaches has a request at it, or at one of its callers.
package activity

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/task"
)

const (
	// retryWake is the pause between two attempts to wake a deployment.
	retryWake = time.Second
	// maxLeaderless is how long a node is without a leader before it takes the quorum for lost. Elections are shorter.
	maxLeaderless = 15 * time.Second
	wakeTimeout   = 5 * time.Second
)

// Config is what a tracker needs of its node.
type Config struct {
	NodeID    string
	Store     *state.Store
	Apply     func(context.Context, *commandpb.Command) (*commandpb.Result, error)
	HasLeader func() bool
	Logger    hclog.Logger
}

// Tracker tracks the uses through one node.
type Tracker struct {
	cfg        Config
	started    time.Time
	quorumLost atomic.Bool
	hasWanted  chan struct{} // one slot

	mu     sync.Mutex
	uses   map[string]use  // by deployment ID
	wanted map[string]bool // the IDs of the deployments to wake
}

type use struct {
	open  int
	ended time.Time // when the last one has ended
}

// New returns a tracker, which wakes nothing until Run is called.
func New(cfg Config) *Tracker {
	return &Tracker{
		cfg:       cfg,
		started:   time.Now(),
		hasWanted: make(chan struct{}, 1),
		uses:      map[string]use{},
		wanted:    map[string]bool{},
	}
}

// Begin counts a deployment as in use until End is called.
func (t *Tracker) Begin(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.uses[id] = use{open: t.uses[id].open + 1}
}

// End ends a use.
func (t *Tracker) End(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.uses[id] = use{open: t.uses[id].open - 1, ended: time.Now()}
}

// Wake tries once, in the background, to wake a deployment. Many calls at a time cause one command.
func (t *Tracker) Wake(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.wanted[id] = true
	task.Wake(t.hasWanted)
}

// QuorumLost reports whether Wake has no chance. Home nodes then start all sleeping apps without a record.
func (t *Tracker) QuorumLost() bool { return t.quorumLost.Load() }

// Hold wakes the deployment of an instance, and keeps it awake until release is called. It returns when the instance
// has woken or failed to, or ctx has ended.
func (t *Tracker) Hold(ctx context.Context, instance *deploymentpb.Instance) (release func()) {
	id := instance.GetDeploymentId()
	if tx := t.cfg.Store.Read(); !tx.MaySleep(tx.Deployment(id)) {
		return func() {}
	}
	t.Begin(id)
	for ctx.Err() == nil && !t.QuorumLost() {
		changes := state.NewWatchSet()
		tx := t.cfg.Store.Read().Watch(changes)
		d := tx.Deployment(id)
		if !d.IsAwake() {
			t.Wake(id)
		} else if !tx.Waking(d) && !state.InstanceWakes(d, tx.Instance(instance.GetId())) {
			break
		}
		changes.WaitTimeout(ctx, retryWake)
	}
	return func() { t.End(id) }
}

// UnusedFor answers the leader, see nodepb.StatusResponse. The node cannot know of uses before its start, so the start
// counts as one.
func (t *Tracker) UnusedFor(ctx context.Context, req *nodepb.UseRequest) ([]int64, error) {
	if err := t.cfg.Store.WaitIndex(ctx, req.GetEpoch(), req.GetIndex()); err != nil {
		return nil, errs.New(errs.Unavailable, "report the use of apps: this node has not caught up: %w", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	unused := make([]int64, len(req.GetDeploymentIds()))
	for n, id := range req.GetDeploymentIds() {
		switch u, known := t.uses[id]; {
		case !known:
			unused[n] = int64(time.Since(t.started))
		case u.open == 0:
			unused[n] = int64(time.Since(u.ended))
		}
	}
	return unused, nil
}

// Run wakes deployments until ctx ends.
func (t *Tracker) Run(ctx context.Context) error {
	return task.Run(ctx, t.wakeWanted, t.watchLeader, t.forgetDestroyed)
}

func (t *Tracker) wakeWanted(ctx context.Context) error {
	for {
		select {
		case <-t.hasWanted:
		case <-ctx.Done():
			return nil
		}
		wake := &commandpb.DeploymentsWake{Ids: t.takeWanted()}
		if len(wake.Ids) == 0 {
			continue
		}
		bounded, cancel := context.WithTimeout(ctx, wakeTimeout)
		_, err := t.cfg.Apply(bounded, &commandpb.Command{
			RequestId: ids.New(),
			TokenId:   commandpb.NodeTokenID(t.cfg.NodeID),
			Kind:      &commandpb.Command_DeploymentsWake{DeploymentsWake: wake},
		})
		cancel()
		if err != nil && ctx.Err() == nil {
			t.cfg.Logger.Warn("cannot wake an app", "deployments", wake.Ids, "error", err)
			_ = task.Sleep(ctx, retryWake) // The loop notices the end of ctx.
		}
	}
}

// takeWanted returns the IDs that Wake has got, as far as their deployments are still not awake.
func (t *Tracker) takeWanted() []string {
	tx := t.cfg.Store.Read()
	t.mu.Lock()
	defer t.mu.Unlock()
	wanted := slices.Sorted(maps.Keys(t.wanted))
	clear(t.wanted)
	return slices.DeleteFunc(wanted, func(id string) bool { return tx.Deployment(id).IsAwake() })
}

func (t *Tracker) watchLeader(ctx context.Context) error {
	var leaderless time.Duration
	for task.Sleep(ctx, time.Second) == nil {
		leaderless += time.Second
		if t.cfg.HasLeader() {
			leaderless = 0
		}
		t.quorumLost.Store(leaderless >= maxLeaderless)
	}
	return nil
}

func (t *Tracker) forgetDestroyed(ctx context.Context) error {
	for task.Sleep(ctx, time.Minute) == nil {
		t.mu.Lock()
		tx := t.cfg.Store.Read()
		maps.DeleteFunc(t.uses, func(id string, u use) bool {
			d := tx.Deployment(id)
			return u.open == 0 && (d == nil || d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED)
		})
		t.mu.Unlock()
	}
	return nil
}
