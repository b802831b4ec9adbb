package sleep

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent/leader"
	"waypoint/api/commandpb"
	"waypoint/api/nodepb"
	"waypoint/fsm/state"
	"waypoint/internal/task"
)

const (
	roundPause = 200 * time.Millisecond // the shortest time between two rounds
	retryPause = time.Second
	askTimeout = 2 * time.Second
	// deadAfter is the silence after which a node is taken to serve no visitors. Until then, it may use any app.
	deadAfter = 10 * time.Second
)

// Task is the leader's task. Its fields are what it needs of its node.
type Task struct {
	Store *state.Store
	// UnusedFor calls activity.Tracker.UnusedFor on a node, which may be this one.
	UnusedFor func(ctx context.Context, nodeID string, req *nodepb.UseRequest) ([]int64, error)
	// Silence returns for how long a node has not answered this leader.
	Silence func(nodeID string) time.Duration
	Logger  hclog.Logger
}

// scheduler is the task during one term.
type scheduler struct {
	Task
	term leader.Term
	// uses has the newest known use of each deployment that is not asleep, by its ID. A deployment counts as used
	// when the scheduler first sees it so, which makes a new leader wait for the whole limit.
	uses map[string]use
}

type use struct {
	at   time.Time
	busy bool // the state showed a use in the last round, which may have lasted until this round
}

// Run does the task until ctx ends.
func (t Task) Run(ctx context.Context, term leader.Term) error {
	s := &scheduler{Task: t, term: term}
	for task.Sleep(ctx, roundPause) == nil {
		changes := state.NewWatchSet()
		wait := s.round(ctx, t.Store.Read().Watch(changes))
		changes.WaitTimeout(ctx, wait)
	}
	return ctx.Err()
}

// round applies what is due, and returns when more may be due. It asks the nodes only about the deployments that
// would otherwise take a step toward sleep.
func (s *scheduler) round(ctx context.Context, tx *state.Tx) time.Duration {
	var workspaces []workspace
	for _, ref := range tx.WorkspacesWithSleep() {
		workspaces = append(workspaces, observe(tx, ref))
	}
	now := time.Now()
	s.track(workspaces, now)
	req := &nodepb.UseRequest{Epoch: tx.Meta().Epoch, Index: tx.Meta().Index}
	for _, w := range workspaces {
		_, advance := decide(s.withUses(w, now))
		for _, n := range advance {
			req.DeploymentIds = append(req.DeploymentIds, w.rows[n].GetId())
		}
	}
	wait := state.NoTimeout
	if len(req.DeploymentIds) > 0 {
		s.askNodes(ctx, tx, req)
	}
	for _, w := range workspaces {
		// The time is the same as above, so that nothing has become due about which the nodes were not asked.
		members := s.withUses(w, now)
		if command := commandFor(w, members); command != nil {
			s.apply(ctx, command)
			wait = min(wait, retryPause)
		}
		for n, m := range members {
			if !w.rows[n].IsAsleep() && m.limit > 0 && m.unusedFor < m.limit {
				wait = min(wait, m.limit-m.unusedFor)
			}
		}
	}
	return wait
}

// track notes the uses that the state shows, and forgets the deployments that are asleep or gone.
func (s *scheduler) track(workspaces []workspace, now time.Time) {
	next := map[string]use{}
	for _, w := range workspaces {
		for n, d := range w.rows {
			last, known := s.uses[d.GetId()]
			busy := w.members[n].busy
			if !known || busy || last.busy {
				last = use{at: now, busy: busy}
			}
			if !d.IsAsleep() {
				next[d.GetId()] = last
			}
		}
	}
	s.uses = next
}

// withUses completes the members of a workspace with the known uses, and returns them.
func (s *scheduler) withUses(w workspace, now time.Time) []member {
	for n, d := range w.rows {
		w.members[n].unusedFor = now.Sub(s.uses[d.GetId()].at)
	}
	return w.members
}

// askNodes notes the uses that the nodes know of.
func (s *scheduler) askNodes(ctx context.Context, tx *state.Tx, req *nodepb.UseRequest) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	nodes := tx.Nodes()
	answers := make([][]time.Time, len(nodes))
	var asking task.WaitGroup
	for n, node := range nodes {
		asking.Go(func() { answers[n] = s.lastUses(ctx, node.GetId(), req) })
	}
	asking.Wait()
	for _, answer := range answers {
		for n, id := range req.GetDeploymentIds() {
			if answer[n].After(s.uses[id].at) {
				s.uses[id] = use{at: answer[n]}
			}
		}
	}
}

// lastUses returns when each deployment was last used through a node. A node that does not answer may have used all of
// them for as long as it has lived.
func (s *scheduler) lastUses(ctx context.Context, nodeID string, req *nodepb.UseRequest) []time.Time {
	times := make([]time.Time, len(req.GetDeploymentIds()))
	unused, err := s.UnusedFor(ctx, nodeID, req)
	now := time.Now()
	for n := range times {
		if err == nil && len(unused) == len(times) {
			times[n] = now.Add(-time.Duration(unused[n]))
		} else {
			times[n] = now.Add(-max(s.Silence(nodeID)-deadAfter, 0))
		}
	}
	return times
}

// commandFor returns the command that is due in a workspace, or nil. Waking comes first.
func commandFor(w workspace, members []member) commandpb.Kind {
	wake, advance := decide(members)
	if len(wake) > 0 {
		command := &commandpb.DeploymentsWake{}
		for _, n := range wake {
			command.Ids = append(command.Ids, w.rows[n].GetId())
		}
		return &commandpb.Command_DeploymentsWake{DeploymentsWake: command}
	}
	if len(advance) == 0 {
		return nil
	}
	command := &commandpb.DeploymentsSleep{}
	for _, n := range advance {
		step := &commandpb.DeploymentsSleep_Deployment{Id: w.rows[n].GetId(), Version: w.rows[n].GetSleep().GetVersion()}
		command.Deployments = append(command.Deployments, step)
	}
	return &commandpb.Command_DeploymentsSleep{DeploymentsSleep: command}
}

func (s *scheduler) apply(ctx context.Context, kind commandpb.Kind) {
	if _, err := s.term.Apply(ctx, &commandpb.Command{Kind: kind}); err != nil && ctx.Err() == nil {
		s.Logger.Warn("cannot record that apps sleep or wake, retrying", "error", err)
	}
}
