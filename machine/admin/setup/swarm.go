package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/internal/ids"
	"waypoint/internal/task"
)

// managersTimeout is how long a command waits for the runners to choose the managers. They go on without it.
const managersTimeout = 40 * time.Second

// ChooseManagers speeds up what the runners do anyway: a manager promotes workers, which then notice their new role.
// It waits for a limited time, and then warns. Apply does the same, so this is for a caller that removes a manager.
func ChooseManagers(ctx context.Context, conn grpc.ClientConnInterface, progress Progress) error {
	_, err := (&session{conn: conn}).chooseManagers(ctx, progress)
	return err
}

// chooseManagers reports whether the swarm has settled in time.
func (c *session) chooseManagers(ctx context.Context, progress Progress) (isSettled bool, err error) {
	deadline := time.Now().Add(managersTimeout)
	for round := 0; ; round++ {
		status, err := c.readStatus(ctx)
		if err != nil {
			return false, err
		}
		members := filter(status.standingRunners(), hasSwarmRole)
		managers := filter(members, isManager)
		wanted := wantedManagers(len(status.members), len(members))
		// While a machine is down, the runners wait for it before they give its role to another one.
		isDown := slices.ContainsFunc(status.statuses(), func(m *machinepb.Status) bool { return !m.GetUp() })
		if len(managers) >= wanted || len(managers) == 0 || isDown && round > 0 {
			return true, nil
		}
		if time.Now().After(deadline) {
			progress("", describeLackOfManagers(members, wanted))
			return false, nil
		}
		if round == 0 {
			progress("", "choosing the managers of the swarm")
		}
		workers := filter(members, func(r *runnerpb.Runner) bool { return !isManager(r) })
		for _, runner := range slices.Concat(managers[:1], workers) {
			// A job fails while an engine changes its role, and the next round repeats it.
			_ = c.runSwarmJob(ctx, runner.GetHost())
		}
		if err := task.Sleep(ctx, time.Second); err != nil {
			return false, err
		}
	}
}

// wantedManagers is the number that the runners aim for: one for each server, rounded down to an odd number.
func wantedManagers(servers, engines int) int {
	wanted := min(servers, engines)
	return wanted - (wanted+1)%2
}

func describeLackOfManagers(members []*runnerpb.Runner, wanted int) string {
	var others []string
	for _, runner := range members {
		if !isManager(runner) {
			others = append(others, runner.GetHost())
		}
	}
	slices.Sort(others)
	return fmt.Sprintf(`warning: the swarm still has only %d of %d managers, so the loss of one can stop it. `+
		`The runners keep trying. If "waypoint runner list" shows no new manager soon, `+
		`"waypoint job list -all" has the reason in the jobs of %s`,
		len(members)-len(others), wanted, strings.Join(others, ", "))
}

// forgetJoinAddress restarts the engine of a machine that has just joined the swarm, and has stayed a worker.
//
// Until a restart, a worker that is promoted asks only the manager through which it has joined, and a worker is
// promoted just when some manager is gone. A restart at that time stops apps, and can come too late: after a failed
// promotion, the engine has forgotten all other managers.
func (s *Setup) forgetJoinAddress(ctx context.Context, m *Machine) error {
	outcome, err := s.host(m).Run(ctx, "restart-worker.sh")
	if err != nil {
		return fmt.Errorf("restart Docker: %w", err)
	}
	switch strings.TrimSpace(outcome) {
	case "busy":
		s.options.Progress(m.Name, fmt.Sprintf(`warning: it may be unable to replace a manager of the swarm until its `+
			`Docker restarts, which would stop its containers now: run "waypoint machine reboot %s" soon`, m.Name))
	case "restarted":
		s.options.Progress(m.Name, "restarted Docker, so that it can replace any manager of the swarm")
		// The runner may have seen its engine outside of the swarm, and would look again only after some seconds.
		_ = s.session.runSwarmJob(ctx, m.Name)
		return s.awaitInSwarm(ctx, m)
	}
	return nil
}

func (s *Setup) awaitInSwarm(ctx context.Context, m *Machine) error {
	return s.session.await(ctx, func(c *clusterState) string {
		if !inSwarm(c.runner(m.Name)) {
			return `its Docker engine is not in the swarm: see "journalctl -u waypoint-runner" there`
		}
		return ""
	})
}

// runSwarmJob lets the runner of a machine look after the swarm now, instead of at its next check.
func (c *session) runSwarmJob(ctx context.Context, host string) error {
	var runner *runnerpb.Runner
	err := c.await(ctx, func(status *clusterState) string {
		runner = status.runner(host)
		if runner == nil {
			return "the runner of " + host + ` is not connected: see "journalctl -u waypoint-runner" there`
		}
		return ""
	})
	if err != nil {
		return err
	}
	return RunSwarmJob(ctx, c.conn, runner)
}

// RunSwarmJob lets a runner look after the swarm, and waits for that job. The job changes nothing that is in order.
func RunSwarmJob(ctx context.Context, conn grpc.ClientConnInterface, runner *runnerpb.Runner) error {
	jobs := jobpb.NewJobServiceClient(conn)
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
