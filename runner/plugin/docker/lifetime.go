package docker

import (
	"maps"
	"strconv"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// setLifetime sets what happens when the command of an instance exits, and adds the entrypoint's variables about that.
func (l *launch) setLifetime(lifetime plugin.Lifetime, body *Body, variables map[string]string) error {
	var err error
	l.restart, err = lifetime.Restart(body.Restart)
	maps.Copy(variables, lifetime.Environment())
	if lifetime != plugin.KeepsRunning {
		l.labels[engine.LabelLifetime] = string(lifetime)
	}
	if l.restart == "on-failure" {
		l.labels[engine.LabelOnFailure] = "true"
	}
	l.maxRestarts = body.MaxRestarts
	if l.maxRestarts > 0 {
		l.labels[engine.LabelMaxRestarts] = strconv.Itoa(l.maxRestarts)
	}
	return err
}
