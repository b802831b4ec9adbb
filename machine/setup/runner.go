package setup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"waypoint/api/authpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/internal/ids"
	"waypoint/internal/task"
	"waypoint/internal/token"
)

const (
	// runnerTokenDescription marks the runner tokens that this package has created.
	runnerTokenDescription = `created by "waypoint machine"`
	joinAttempts           = 3
	// managersTimeout is how long the command waits for the runners to choose the managers. They go on without it.
	managersTimeout = 40 * time.Second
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
	manages := func(m *Machine) bool { return m.facts.docker.info.Swarm.ControlAvailable }
	if first := find(rest, manages); first != nil && s.Plan.swarm && !s.survey.cluster.hasSwarm() {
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
	return s.ChooseManagers(ctx)
}

func (s *Setup) startRunner(ctx context.Context, m *Machine) error {
	if m.newRunner || !m.facts.Runner.Active {
		s.options.Progress(m.Name, "starting the runner")
	}
	var err error
	if m.newRunner {
		err = s.installRunner(ctx, m)
	} else {
		err = s.run(ctx, m.facts, "start the runner", `launch start waypoint-runner.service`)
	}
	joins := s.Plan.swarm && (m.newRunner || m.facts.runnerConfig.values["swarm"] == "true")
	if err != nil || !joins || inSwarm(s.survey.cluster.runner(m.Name)) {
		return err
	}
	s.options.Progress(m.Name, "joining the swarm")
	// The runner has a job for this already. A second one ends after that, and reports why it cannot be done. It may
	// also fail because the swarm is just electing a leader.
	for range joinAttempts {
		if err = s.runSwarmJob(ctx, m.Name); err == nil || task.Sleep(ctx, time.Second) != nil {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("join the swarm: %w", err)
	}
	return s.await(ctx, func(c *clusterState) string {
		if !inSwarm(c.runner(m.Name)) {
			return `its Docker engine is not in the swarm: see "journalctl -u waypoint-runner" there`
		}
		return ""
	})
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
	// The token is written last, because it tells the next run that the runner is set up.
	const script = `
rewrite "$1" "$2"
if [ "$5" = true ] && ! id -nG waypoint-runner | grep -qw docker; then usermod -aG docker waypoint-runner; fi
rm -f ` + moveFile + `
write 600 root "$3" "$4"
launch restart waypoint-runner.service`
	config := s.Plan.runnerConfigOf(m, s.survey.cluster.machine(m.Name).GetMeshAddr())
	return s.run(ctx, m.facts, "start the runner", script,
		runnerConfig, config, runnerEnv, s.environmentFor(reply.GetText()), strconv.FormatBool(s.Plan.swarm))
}

// runSwarmJob lets the runner of a machine look after the swarm now, instead of at its next check.
func (s *Setup) runSwarmJob(ctx context.Context, host string) error {
	var runner *runnerpb.Runner
	err := s.await(ctx, func(c *clusterState) string {
		runner = c.runner(host)
		if runner == nil {
			return "the runner of " + host + ` is not connected: see "journalctl -u waypoint-runner" there`
		}
		return ""
	})
	if err != nil {
		return err
	}
	jobs := jobpb.NewJobServiceClient(s.session.conn)
	spec := &jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_SWARM, Target: &jobpb.Target{RunnerId: runner.GetId()}, MaxAttempts: 1,
	}
	submitted, err := jobs.Submit(ctx, &jobpb.SubmitRequest{Id: ids.New(), Spec: spec})
	if err != nil {
		return fmt.Errorf("submit a job: %w", err)
	}
	job := submitted.GetJob()
	for deadline := time.Now().Add(awaitTimeout); job.GetEndedAt() == nil; {
		if time.Now().After(deadline) {
			return fmt.Errorf(`after %s, the job has not ended: see "waypoint job watch %s"`, awaitTimeout, job.GetId())
		}
		if err := task.Sleep(ctx, pollInterval); err != nil {
			return err
		}
		reply, err := jobs.Get(ctx, &jobpb.GetRequest{Id: job.GetId()})
		if err != nil {
			return fmt.Errorf("get job %s: %w", job.GetId(), err)
		}
		job = reply.GetJob()
	}
	if job.GetState() != jobpb.State_STATE_SUCCEEDED {
		return fmt.Errorf("job %s: %s", job.GetId(), job.GetError())
	}
	return nil
}

// ChooseManagers speeds up what the runners do anyway: a manager promotes workers, which then notice their new role.
// It waits for a limited time. Apply calls it, and a caller that removes a manager afterward calls it again.
func (s *Setup) ChooseManagers(ctx context.Context) error {
	deadline := time.Now().Add(managersTimeout)
	for round := 0; ; round++ {
		status, err := s.session.readStatus(ctx)
		if err != nil {
			return err
		}
		members := filter(status.standingRunners(), hasSwarmRole)
		managers := filter(members, isManager)
		// While a machine is down, the runners wait for it before they give its role to another one.
		isDown := slices.ContainsFunc(status.statuses(), func(m *machinepb.Status) bool { return !m.GetUp() })
		enough := len(managers) >= wantedManagers(len(status.members), len(members))
		if enough || len(managers) == 0 || isDown && round > 0 || time.Now().After(deadline) {
			return nil
		}
		if round == 0 {
			s.options.Progress("", "choosing the managers of the swarm")
		}
		workers := filter(members, func(r *runnerpb.Runner) bool { return !isManager(r) })
		for _, runner := range slices.Concat(managers[:1], workers) {
			// A job fails while an engine changes its role, and the next round repeats it.
			_ = s.runSwarmJob(ctx, runner.GetHost())
		}
		if err := task.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

// wantedManagers is the number that the runners aim for: one for each server, rounded down to an odd number.
func wantedManagers(servers, engines int) int {
	wanted := min(servers, engines)
	return wanted - (wanted+1)%2
}
