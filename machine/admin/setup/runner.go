package setup

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"waypoint/api/authpb"
	"waypoint/internal/task"
	"waypoint/internal/token"
)

const (
	// runnerTokenDescription marks the runner tokens that this package has created.
	runnerTokenDescription = `created by "waypoint machine"`
	joinAttempts           = 3
)

// runnerConfigOf returns the configuration of a new runner. meshAddr is "" without a mesh.
func (p *Plan) runnerConfigOf(m *Machine, meshAddr string) string {
	config := m.facts.runnerConfig
	add := []setting{{"host", m.Name}}
	var remove []string
	if p.swarm {
		add = append(add, setting{"swarm", true}, setting{"swarm_addr", cmp.Or(meshAddr, m.Addr.String())})
		remove = []string{"swarm"}
	}
	if p.mesh() || config.generated() {
		remove = append(remove, "swarm_addr")
	}
	return config.edit(remove, add)
}

// startRunners starts the runners, and waits until their engines are in the swarm.
func (s *Setup) startRunners(ctx context.Context) (err error) {
	if s.survey.cluster, err = s.session.read(ctx); err != nil {
		return err
	}
	rest := s.Plan.Machines
	// The first runner decides which swarm the cluster has, so a manager of an existing swarm goes first.
	// Otherwise the first machine does, because the only vote of two servers follows the manager.
	manages := func(m *Machine) bool { return m.facts.docker.info.Swarm.ControlAvailable }
	first := cmp.Or(find(rest, manages), cmp.Or(rest...))
	if first != nil && s.Plan.swarm && !s.survey.cluster.hasSwarm() {
		rest = filter(rest, func(m *Machine) bool { return m != first })
		if err := onEach([]*Machine{first}, func(m *Machine) error { return s.startRunner(ctx, m) }); err != nil {
			return err
		}
	}
	if err := onEach(rest, func(m *Machine) error { return s.startRunner(ctx, m) }); err != nil {
		return err
	}
	if !s.Plan.swarm {
		return nil
	}
	isSettled, err := s.session.chooseManagers(ctx, s.options.Progress)
	if err != nil || !isSettled {
		return err
	}
	// A successor may have joined in an earlier run that was interrupted.
	hasJoined := func(m *Machine) bool { return s.options.Replaces != "" || !inSwarm(s.survey.cluster.runner(m.Name)) }
	return onEach(filter(s.Plan.Machines, hasJoined), func(m *Machine) error { return s.forgetJoinAddress(ctx, m) })
}

func (s *Setup) startRunner(ctx context.Context, m *Machine) error {
	if m.newRunner || !m.facts.Runner.Active {
		s.options.Progress(m.Name, "starting the runner")
	}
	var err error
	if m.newRunner {
		err = s.installRunner(ctx, m)
	} else {
		err = s.run(ctx, m.facts, "start the runner", "start-unit.sh", "waypoint-runner.service")
	}
	joins := s.Plan.swarm && (m.newRunner || m.facts.runnerConfig.values["swarm"] == "true")
	if err != nil || !joins || inSwarm(s.survey.cluster.runner(m.Name)) {
		return err
	}
	s.options.Progress(m.Name, "joining the swarm")
	// The runner has a job for this already. A second one ends after that, and reports why it cannot be done. It may
	// also fail because the swarm is just electing a leader.
	for range joinAttempts {
		if err = s.session.runSwarmJob(ctx, m.Name); err == nil || task.Sleep(ctx, time.Second) != nil {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("join the swarm: %w", err)
	}
	return s.awaitInSwarm(ctx, m)
}

func (s *Setup) installRunner(ctx context.Context, m *Machine) error {
	api := authpb.NewAuthClient(s.session.conn)
	for _, old := range s.survey.cluster.tokens {
		// An interrupted run has created this token, and has not stored it.
		if old.GetHost() == m.Name && old.GetDescription() == runnerTokenDescription {
			if _, err := api.RevokeToken(ctx, &authpb.RevokeTokenRequest{Id: old.GetId()}); err != nil {
				return fmt.Errorf("revoke an unused token of the runner: %w", err)
			}
		}
	}
	reply, err := token.Create(ctx, api, &authpb.CreateTokenRequest{
		Kind: authpb.TokenKind_TOKEN_KIND_RUNNER, Subject: m.Name, Host: m.Name, Description: runnerTokenDescription,
	})
	if err != nil {
		return fmt.Errorf("create a token for the runner: %w", err)
	}
	config := s.Plan.runnerConfigOf(m, s.survey.cluster.machine(m.Name).GetMeshAddr())
	return s.run(ctx, m.facts, "start the runner", "start-new-runner.sh",
		runnerConfig, config, runnerEnv, s.environmentFor(reply.GetText()), strconv.FormatBool(s.Plan.swarm), moveFile)
}
