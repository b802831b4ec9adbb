package runner

import (
	"waypoint/internal/task"
	"waypoint/runner/standby"
)

// newStandby returns what keeps this machine ready for the work of others. It needs the runner's registry.
func (r *Runner) newStandby() *standby.Standby {
	return standby.New(standby.Config{
		Cluster:     r.config.Client,
		ServersFile: r.config.ServersFile,
		InSwarm:     r.swarm != nil && r.config.Swarm.Engine == nil,
		Registry:    r.registry,
		OnReport:    func() { task.Wake(r.swarm.changed) },
		Logger:      r.config.Logger,
	})
}
