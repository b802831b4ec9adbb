package fsm

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/advice"
)

// This file decides who may visit a user's fork and what its apps reach, when the fork is made, refreshed or changed.
// Each decision is recorded with its job, so that the fork is offline before any runner works on it.

func recordNewFork(o *op, job *jobpb.Job) error {
	spec := job.GetSpec()
	project, workspace, work := spec.GetProject(), spec.GetWorkspace(), spec.GetFork()
	old := o.Fork(project, workspace)
	if old.GetComplete() && o.Preview(project, workspace) != nil {
		return nil // The preview repeats a job that has failed after its last step.
	}
	if err := cmp.Or(checkForkSource(o, spec), checkForkTarget(o, spec)); err != nil {
		return err
	}
	if old != nil {
		return nil // An interrupted fork goes on as it has begun.
	}

	fork := &projectpb.Fork{
		Project:   project,
		Workspace: workspace,
		From:      work.GetFrom(),
		At:        work.GetAt(),
		CreatedAt: o.now,
		Isolated:  true,
	}
	if err := setAccess(o, spec, fork, work.GetFrom()); err != nil {
		return err
	}
	state.Put(o.WriteTx, fork)
	return nil
}

// beginRefresh gives up the data of a fork. What users have allowed ends with that data, because the new data has its
// own queued work, and nobody has anonymized it.
func beginRefresh(o *op, job *jobpb.Job) error {
	spec := job.GetSpec()
	fork, err := existingFork(o, spec)
	if err != nil {
		return err
	}
	if !fork.GetComplete() && !fork.GetRefreshing() {
		return checkConditions(o, state.WorkspaceOf(spec), state.ActionFork) // It lacks settings, which a refresh does not copy.
	}
	if err := cmp.Or(checkForkSource(o, spec), checkNothingDeploys(o, spec)); err != nil {
		return err
	}
	// A failed update outlasts its job until it is reverted, and that cannot succeed in a fork that has given up its data.
	if err := checkConditions(o, state.WorkspaceOf(spec), state.ActionRemoveVolume, state.Forking, state.Restoring); err != nil {
		return err
	}
	if err := setAccess(o, spec, fork, fork.GetFrom(), fork.GetWorkspace()); err != nil {
		return err
	}

	fork.At = nil
	fork.Complete = false
	fork.Refreshing = true
	putWithOwnVersions(o, fork)
	return nil
}

// changeAccess opens or closes a fork. The login changes at once, and the network when the job has restarted the apps.
func changeAccess(o *op, job *jobpb.Job) error {
	spec := job.GetSpec()
	fork, err := existingFork(o, spec)
	if err != nil {
		return err
	}
	if !fork.GetComplete() {
		return checkConditions(o, state.WorkspaceOf(spec), state.ActionFork)
	}

	wasOffline := fork.GetOffline()
	if wasOffline && !spec.GetFork().GetOnline() {
		fork.Login = !spec.GetFork().GetPublic() // It stays offline in its present way, whichever machines are up.
	} else if err := setAccess(o, spec, fork, fork.GetWorkspace()); err != nil {
		return err
	}

	if fork.GetOffline() == wasOffline && len(fork.GetPendingDeployments()) == 0 {
		state.Put(o.WriteTx, fork)
		return nil
	}

	if err := checkNothingDeploys(o, spec); err != nil {
		return err
	}
	fork.JobId = job.GetId()
	putWithOwnVersions(o, fork)
	return nil
}

// existingFork returns a copy of the row of the fork that a job refreshes or changes.
func existingFork(o *op, spec *jobpb.Spec) (*projectpb.Fork, error) {
	workspace := spec.GetWorkspace()
	fork := o.Fork(spec.GetProject(), workspace)
	switch {
	case fork == nil || state.PurposeOf(fork) != state.ForUsers:
		return nil, errs.New(errs.Invalid, `workspace %s is not a fork that a user has made: see "waypoint workspace list"`, workspace)
	case fork.GetFrom() != spec.GetFork().GetFrom(): // The submitter's rights were checked for the source in the job.
		return nil, errs.New(errs.Conflict, "workspace %s is a fork of %s: repeat the command", workspace, fork.GetFrom())
	}
	return proto.CloneOf(fork), nil
}

// checkNothingDeploys refuses to note a fork's versions while another job changes them.
func checkNothingDeploys(o *op, spec *jobpb.Spec) error {
	for _, job := range o.UnfinishedJobs(spec.GetProject(), spec.GetWorkspace()) {
		if other := job.GetSpec(); other.ChangesVersion() || other.HasParts() {
			return errs.New(errs.Conflict, `job %s (%s) changes workspace %s: wait for it with "waypoint job watch %[1]s", and try again`,
				job.GetId(), other.Verb(), spec.GetWorkspace())
		}
	}
	return nil
}

// setAccess allows a fork what its job asks for, and nothing else. The fork gets its apps and data from the workspaces.
func setAccess(o *op, spec *jobpb.Spec, fork *projectpb.Fork, workspaces ...string) error {
	isPreview := o.Preview(fork.GetProject(), fork.GetWorkspace()) != nil
	fork.Login = !spec.GetFork().GetPublic() && !isPreview // The settings of a preview decide about its login.

	var plan state.OfflinePlan
	if !spec.GetFork().GetOnline() {
		plan = state.PlanOfflineFork(o.Tx, fork.GetProject(), workspaces, o.Runner(spec.GetTarget().GetRunnerId()))
	}
	if plan.Obstacle != "" {
		var consent any = advice.AddOption("online")
		if isPreview {
			consent = `set "online = true" in the preview block`
		}
		return errs.New(errs.Conflict, "%s cannot be kept offline: %s. Its apps could repeat queued work, such as payments and mail. "+
			"To accept that, %s", fork.GetWorkspace(), plan.Obstacle, consent)
	}

	fork.Offline = plan.Offline
	fork.InternalNetworks = plan.InternalNetworks
	return nil
}

// putWithOwnVersions stores a fork whose job is to destroy its apps, and to start the same versions again.
func putWithOwnVersions(o *op, fork *projectpb.Fork) {
	pending := map[string]string{}
	maps.Copy(pending, fork.GetPendingDeployments()) // An interrupted job may not have started these.
	maps.Copy(pending, servingIDs(o, fork.GetProject(), fork.GetWorkspace()))
	setPending(o, fork, pending)
}

// servingIDs returns the IDs of the deployments that serve in a workspace, by app.
func servingIDs(o *op, project, workspace string) map[string]string {
	serving := map[string]string{}
	for _, app := range o.DraftCheckpoint(project, workspace).GetApps() {
		serving[app.GetName()] = app.GetDeploymentId()
	}
	return serving
}

// setPending stores a fork with other pending deployments, and lets go of the recipes that it no longer needs.
func setPending(o *op, fork *projectpb.Fork, pending map[string]string) {
	former := fork.GetPendingDeployments()
	fork.PendingDeployments = pending
	state.Put(o.WriteTx, fork)
	releasePending(o, former)
}

func releasePending(o *op, pending map[string]string) {
	for _, id := range slices.Sorted(maps.Values(pending)) {
		releaseRecipe(o, id)
	}
}

// forgetPendingAfter ends the pending deployments of a fork when a job has started all of its apps.
func forgetPendingAfter(o *op, job *jobpb.Job) {
	spec := job.GetSpec()
	fork := o.Fork(spec.GetProject(), spec.GetWorkspace())
	if len(fork.GetPendingDeployments()) == 0 || job.GetState() != jobpb.State_STATE_SUCCEEDED {
		return
	}

	isWholeUp := spec.GetOperation() == jobpb.Operation_OPERATION_UP && spec.GetApp() == ""
	if isWholeUp || fork.GetJobId() == job.GetId() {
		setPending(o, proto.CloneOf(fork), nil)
	}
}
