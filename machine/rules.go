package machine

import (
	"context"
	"time"

	"waypoint/internal/pace"
	"waypoint/internal/task"
	"waypoint/machine/docker"
	"waypoint/machine/firewall"
	"waypoint/machine/limits"
)

// dockerRulesTime lets Docker finish a change of its rules, or write them again as it does for firewalld.
const dockerRulesTime = time.Second

// watchRules has the own firewall rules, and those of Docker, checked whenever somebody changes the machine's rules.
func (s *Service) watchRules(ctx context.Context) error {
	changes := make(chan struct{}, 1)
	changed := func() {
		s.rulesChanged.put(struct{}{})
		task.Wake(changes)
	}

	watch := func(ctx context.Context) error {
		for range pace.Attempts(ctx, retryInterval) {
			err := firewall.Watch(ctx, changed)
			if ctx.Err() != nil {
				break
			}
			s.cfg.Logger.Warn("changes to the firewall are noticed late", "error", err)
			changed()
		}
		return ctx.Err()
	}
	return task.Run(ctx, watch, func(ctx context.Context) error { return s.keepDockerRules(ctx, changes) })
}

// keepDockerRules restores Docker's rules after each change that has flushed them.
func (s *Service) keepDockerRules(ctx context.Context, changes <-chan struct{}) error {
	if !limits.IsOwnMachine() {
		return nil
	}

	var rules firewall.DockerRules
	for task.Sleep(ctx, dockerRulesTime) == nil {
		if !docker.Runs() {
			rules = firewall.DockerRules{} // Its next start writes others.
		}
		hasRestored, err := rules.Keep(ctx)
		switch {
		case err != nil:
			s.cfg.Logger.Error("failed to restore Docker's firewall rules, which were flushed: restart Docker", "error", err)
		case hasRestored:
			s.cfg.Logger.Warn("restored Docker's firewall rules, which were flushed")
		}

		select {
		case <-changes:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
