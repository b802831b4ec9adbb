package runner

import (
	"context"
	"fmt"
	"strings"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/runner/drain"
)

// machineStage runs a job about a machine. It implements machines.Cluster.
type machineStage struct{ *operation }

func (s machineStage) run(ctx context.Context, work *jobpb.MachineWork) error {
	name := strings.ToLower(strings.TrimPrefix(work.GetAction().String(), "ACTION_"))
	member := s.attempt.runner.swarm
	if member == nil {
		return errs.New(errs.Invalid, "this runner leaves its Docker engine alone: start it with -swarm")
	}
	return s.Stage(name, "", func() (string, error) { return drain.Run(ctx, work, s, member, s.Log) })
}

// Spare implements machines.Cluster.
func (s machineStage) Spare(ctx context.Context) string { return spareMachine(s.config)(ctx) }

// Deployment implements machines.Cluster.
func (s machineStage) Deployment(ctx context.Context, id string) (drain.Deployment, error) {
	d, err := s.getDeployment(ctx, id)
	if errs.Is(err, errs.NotFound) {
		return drain.Deployment{}, nil
	}
	if err != nil {
		return drain.Deployment{}, fmt.Errorf("read deployment %s: %w", id, err)
	}

	found := drain.Deployment{Entrypoint: d.GetEntrypoint(), StartLimit: s.deployment(d).startLimit()}
	if len(d.GetSchedules()) > 0 {
		runs, _, _ := listRuns(ctx, s.operation, d.GetApp()) // A drain must not fail for this.
		found.HasRuns = len(runs) > 0
	}
	return found, nil
}

// Ready implements machines.Cluster.
func (s machineStage) Ready(ctx context.Context, deployment string) (map[string]int, error) {
	instances, err := s.deployment(&deploymentpb.Deployment{Id: deployment}).instances(ctx, false)
	if err != nil {
		return nil, fmt.Errorf("list the instances: %w", err)
	}
	ready := map[string]int{}
	for _, i := range instances {
		attached := i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
		if attached && i.GetPhase().Available() && !i.GetAskedToEnd() {
			ready[i.GetMachine()]++
		}
	}
	return ready, nil
}

// RunningJob implements machines.Cluster.
func (s machineStage) RunningJob(ctx context.Context, project, workspace, app string) (string, error) {
	running := []jobpb.State{jobpb.State_STATE_RUNNING}
	req := &jobpb.ListRequest{Project: project, Workspace: workspace, App: app, States: running}
	answer, err := s.jobs.List(ctx, req)
	if err != nil {
		return "", fmt.Errorf("list the running jobs: %w", err)
	}
	for _, job := range answer.GetJobs() {
		if job.GetSpec().ChangesInstances() {
			return job.GetId(), nil
		}
	}
	return "", nil
}
