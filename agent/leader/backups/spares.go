package backups

import (
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
	"waypoint/internal/clock"
	"waypoint/internal/ids"
)

// spareAge is how long a spare database stays after the last job that could have used it. Until then, a repeated restore
// need not fetch it again.
const spareAge = time.Hour

// nextOfSpares is like next, for destroying the databases that interrupted restores and rollbacks have fetched, and
// those whose backups from before a restore have ended.
func nextOfSpares(tx *state.Tx, now time.Time) (commandpb.Kind, time.Duration) {
	wait := maxWait
	for _, db := range tx.Databases(nil) {
		project, workspace := db.GetApp().GetProject(), db.GetApp().GetWorkspace()
		if !state.IsDispensable(tx, db, now) || tx.Unrestored(project, workspace) || len(tx.UnfinishedJobs(project, workspace)) > 0 {
			continue
		}
		if left := lastUseOfSpare(tx, db).Add(spareAge).Sub(now); left > 0 {
			wait = min(wait, left)
			continue
		}
		spec := &jobpb.Spec{
			Operation: jobpb.Operation_OPERATION_DATABASE_DESTROY,
			Project:   project,
			Workspace: workspace,
			Target:    &jobpb.Target{Host: db.GetSpec().GetPlacement().GetRunnerHost()},
			Database:  &jobpb.DatabaseWork{Name: db.Name()}, // Without force, it stays if somebody has given it to an app.
		}
		return &commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{Id: ids.New(), Spec: spec}}, 0
	}
	return nil, wait
}

// lastUseOfSpare returns when the last job has ended that could have used a spare database, or has tried to destroy it.
// A rollback does not count, because the next one fetches a database of its own.
func lastUseOfSpare(tx *state.Tx, db *databasepb.Database) (last time.Time) {
	created := db.GetCreatedAt().AsTime()
	if !state.IsOfRollback(db) {
		last = created
	}
	for _, job := range tx.JobsOfProject(db.GetApp().GetProject()) {
		spec, ended := job.GetSpec(), job.GetEndedAt().AsTime()
		couldUse := spec.RestoresWorkspace() || spec.Reverts() || spec.AboutDatabase()
		if couldUse && spec.GetWorkspace() == db.GetApp().GetWorkspace() && !ended.Before(created) {
			last = clock.Later(last, ended)
		}
	}
	return last
}
