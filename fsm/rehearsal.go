package fsm

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// checkStep refuses a job that is none of the steps with which the calling job rehearses. A step runs on the runner of
// that job, whose slot it shares.
func checkStep(o *op, spec *jobpb.Spec) error {
	whole := o.caller.job
	steps := whole.GetSpec().Steps(spec.GetWorkspace())
	steps.Deploy.SealedVariables = spec.GetSealedVariables() // They are sealed for one job.
	if steps.Deploy.UpdatesImages() {
		steps.Deploy.Builds = spec.GetBuilds()
	}
	isIt := func(allowed *jobpb.Spec) bool {
		allowed.StepOf = spec.GetStepOf()
		allowed.Target = &jobpb.Target{RunnerId: whole.GetRunnerId()}
		return proto.Equal(spec, allowed)
	}
	if !whole.GetSpec().Rehearses() || !slices.ContainsFunc([]*jobpb.Spec{steps.Fork, steps.Deploy, steps.Remove}, isIt) {
		return errs.New(errs.PermissionDenied, "only a job that rehearses submits the steps of its own rehearsal")
	}
	return o.checkFence(spec.GetStepOf())
}

// admitToRehearsal checks a new job of a rehearsal. The fork is recorded with its job, so that it is offline before any
// runner works on it.
func admitToRehearsal(o *op, spec *jobpb.Spec) error {
	project, workspace := spec.GetProject(), spec.GetWorkspace()
	switch {
	case !spec.GetRehearsal() || !o.active(nodeVersion6):
		return nil
	case spec.BeginsRehearsal():
		return beginRehearsal(o, spec)
	case state.PurposeOf(o.Fork(project, workspace)) != state.ForRehearsal:
		// The job would make a workspace that is online.
		return errs.New(errs.Conflict, "workspace %s is not the fork of a rehearsal, or no longer: rehearse again", workspace)
	}
	return nil
}

func beginRehearsal(o *op, spec *jobpb.Spec) error {
	project, workspace, from := spec.GetProject(), spec.GetWorkspace(), spec.GetFork().GetFrom()
	if !isUnused(o, project, workspace) || !strings.HasPrefix(workspace, jobpb.RehearsalPrefix) || spec.GetFork().GetAt() != nil {
		return errs.New(errs.Invalid, "a rehearsal needs a new workspace whose name begins with %q, and no time",
			jobpb.RehearsalPrefix)
	}
	if err := checkForkSource(o, spec); err != nil {
		return err
	}
	fork := &projectpb.Fork{
		Project:     project,
		Workspace:   workspace,
		From:        from,
		CreatedAt:   o.now,
		Isolated:    true,
		IsTest:      true,
		IsRehearsal: true,
		// Apps can reach the servers through relays, and the members of databases cannot.
		InternalNetworks: len(o.Databases(&apppb.Ref{Project: project, Workspace: from})) == 0,
	}
	if obstacle := o.RehearsalObstacle(fork, o.Runner(spec.GetTarget().GetRunnerId())); obstacle != "" {
		return errs.New(errs.Conflict, "the rehearsal cannot run: %s", obstacle)
	}
	state.Put(o.WriteTx, fork)
	return nil
}
