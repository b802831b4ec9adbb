package agent

import (
	"context"

	"waypoint/agent/schedules"
	"waypoint/rpc/session/exec"
)

// runSchedules runs scheduled commands in the instances that are attached to this node, until ctx ends.
func (a *Agent) runSchedules(ctx context.Context) error {
	node := schedules.Node{
		ID:       a.node.ID,
		Store:    a.node.Store,
		Apply:    a.cluster.Consensus.Apply,
		Carry:    exec.Commands{Sessions: a.execs}.Carry,
		Attached: func(id string) bool { return a.instances.Row(id) != nil },
		Now:      a.node.Now,
		Logger:   a.logger.Named("schedules"),
	}
	return node.Run(ctx)
}
