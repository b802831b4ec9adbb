package jobpb

import "slices"

// ChecksImages reports whether the job only asks registries about the images of its workspace.
func (x *Spec) ChecksImages() bool { return x.GetOperation() == Operation_OPERATION_OUTDATED }

// UpdatesImages reports whether the job deploys the recipes of its workspace with the newest builds of their tags.
func (x *Spec) UpdatesImages() bool { return x.GetOperation() == Operation_OPERATION_UPDATE }

// RehearsesUpdate reports whether the job only tries such an update in a fork.
func (x *Spec) RehearsesUpdate() bool {
	return x.OnlyRehearses() && x.GetRehearsed() == Operation_OPERATION_UPDATE
}

// AboutImages reports whether the job checks images, updates them, or rehearses that.
func (x *Spec) AboutImages() bool {
	return x.ChecksImages() || x.UpdatesImages() || x.RehearsesUpdate()
}

// IsWeeklyUpdate reports whether the cluster has queued the job in the window of its workspace.
func (x *Job) IsWeeklyUpdate() bool {
	return x.GetSpec().UpdatesImages() && x.GetCreatedBy() == "" && !x.GetSpec().IsStep()
}

// The stages of an update have an app's name. A message of the first one names a build, and of the second one a reason.
const (
	PullStage = "pull"
	KeepStage = "keep"
)

// IsEmptyUpdate reports whether the job is an update that has found nothing to deploy.
func (x *Job) IsEmptyUpdate() bool {
	deploys := slices.ContainsFunc(x.GetStages(), func(s *Stage) bool {
		return s.GetName() == "deploy" || s.GetName() == "database"
	})
	return x.GetSpec().UpdatesImages() && x.GetState() == State_STATE_SUCCEEDED && !deploys
}
