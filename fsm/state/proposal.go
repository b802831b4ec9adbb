package state

import (
	"slices"

	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
)

// ProposesFiles reports whether a job may choose the added files of its project. The choice is final with the first
// deployment, because other files could mount other volumes. No pull request and no limited token chooses for all
// workspaces.
func (tx *Tx) ProposesFiles(job *jobpb.Job) bool {
	spec := job.GetSpec()
	project := tx.Project(spec.GetProject())
	isFromRepository := project.GetSource().GetAutoInit() && spec.GetSource().GetUrl() == project.GetSource().GetUrl()
	isEdited := project.GetAddedFiles() != nil && !project.GetAddedFiles().GetIsProposal()
	isTrusted := !job.GetLimited() && tx.Preview(spec.GetProject(), spec.GetWorkspace()) == nil
	if tx.Meta().NodeVersion < 8 || !isFromRepository || spec.GetUploadId() != "" || isEdited || !isTrusted {
		return false
	}
	isOld := func(r *runnerpb.Runner) bool {
		return r.GetState() == runnerpb.State_STATE_ATTACHED && !r.GetLocal() && !HasRelease(r, "0.6")
	}
	if project.GetAddedFiles() == nil && slices.ContainsFunc(tx.Runners(), isOld) {
		return false // Such a runner would fail the project's jobs from then on.
	}
	hasDeployed := func(c *commandpb.Counters) bool { return c.GetDeployments() > 0 && !tx.IsPreview(c.GetApp()) }
	return !slices.ContainsFunc(tx.ProjectCounters(spec.GetProject()), hasDeployed)
}

// Protection says how the cluster protects the data of its projects.
func (tx *Tx) Protection() *projectpb.Protection {
	return &projectpb.Protection{
		HasBucket:    tx.BucketObstacle() == "",
		Machines:     uint32(len(tx.Machines())),
		VolumeCopies: tx.MachineSettings().GetVolumeCopies(),
	}
}
