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

// These stages of an update have an app's name.
const (
	PullStage = "pull" // Its message names a build.
	KeepStage = "keep" // Its message says why the app does not get a build.
	// HoldBackStage has the reason for which a build that was to be installed is not.
	HoldBackStage = "hold back"
	// OutputStage has the last lines of a new version that has failed.
	OutputStage = "last lines"
)

// SkipChecksHint ends the errors of checks that a user can overrule.
const SkipChecksHint = " (if that is intended, add -skip-checks)"

// StageOf returns the job's stage with a name and an app, or nil.
func (x *Job) StageOf(name, app string) *Stage {
	for _, stage := range x.GetStages() {
		if stage.GetName() == name && stage.GetApp() == app {
			return stage
		}
	}
	return nil
}

// IsEmptyUpdate reports whether the job is an update that has found nothing to deploy.
func (x *Job) IsEmptyUpdate() bool {
	deploys := slices.ContainsFunc(x.GetStages(), func(s *Stage) bool {
		return s.GetName() == "deploy" || s.GetName() == "database"
	})
	return x.GetSpec().UpdatesImages() && x.GetState() == State_STATE_SUCCEEDED && !deploys
}
