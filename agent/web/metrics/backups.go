package metrics

import (
	"time"

	"waypoint/api/backuppb"
	"waypoint/database/members"
	"waypoint/fsm/state"
	"waypoint/internal/backup"
)

// backedUp is a volume, a database, a workspace or the cluster's state, with regular backups.
type backedUp struct {
	project, workspace string
	kind               string // "volume", "database", "workspace" or "cluster"
	name               string // the name in the project file
	status             *backuppb.Status
	alarm              backup.Alarm
}

// backedUpIn lists all volumes and databases with regular backups.
func backedUpIn(tx *state.Tx, now time.Time) []backedUp {
	var all []backedUp
	for _, project := range tx.Projects() {
		for _, b := range project.GetBackups() {
			if !b.On() {
				continue
			}
			all = append(all, backedUp{
				project:   project.GetName(),
				workspace: b.GetApp().GetWorkspace(),
				kind:      "volume",
				name:      b.GetSchedule().GetVolume(),
				status:    b.GetStatus(),
				alarm:     backup.Check(b.GetStatus(), b.GetSchedule().GetEvery().AsDuration(), now),
			})
		}
	}
	for _, db := range tx.Databases(nil) {
		if db.GetSpec().GetDisposable() || db.IsStopped() {
			continue
		}
		all = append(all, backedUp{
			project:   db.GetApp().GetProject(),
			workspace: db.GetApp().GetWorkspace(),
			kind:      "database",
			name:      db.Name(),
			status:    db.GetBackups().GetStatus(),
			alarm:     members.Alarm(db, now),
		})
	}
	return append(all, backedUpInBucket(tx, now)...)
}

// backedUpInBucket lists the cluster's state and the workspaces, if they go to the cluster's bucket.
func backedUpInBucket(tx *state.Tx, now time.Time) []backedUp {
	if tx.BucketObstacle() != "" {
		return nil
	}
	manifestAlarm := backup.Alarm{BackupLate: tx.ManifestProblem(now) != ""}
	all := []backedUp{{kind: "cluster", status: tx.Bucket().GetManifests(), alarm: manifestAlarm}}
	for _, b := range tx.WorkspaceBackups("") {
		if b.Covered {
			all = append(all, backedUp{
				project:   b.Draft.GetProject(),
				workspace: b.Draft.GetWorkspace(),
				kind:      "workspace",
				name:      b.Draft.GetWorkspace(),
				status:    b.Status,
				alarm:     tx.WorkspaceAlarm(b, now),
			})
		}
	}
	return all
}

// backups returns the metrics of the backups of projects' data. Only the leader shows these metrics, so that a
// late backup raises only one alert.
func (c Config) backups() []family {
	each := func(name, help string, value func(backedUp) float64) family {
		return gauges(name, help, func(emit emit) {
			if !c.leads() {
				return
			}
			for _, b := range backedUpIn(c.Store.Read(), c.Now()) {
				emit(value(b), b.project, b.workspace, b.kind, b.name)
			}
		}, "project", "workspace", "kind", "name")
	}
	return []family{
		each("waypoint_backup_timestamp_seconds", "Time of the newest backup; 0 if there is none.",
			func(b backedUp) float64 { return float64(b.status.GetBackedUpAt().GetSeconds()) }),
		each("waypoint_backup_late", "1 if the newest backup is too old for its schedule, or if a database's backups fail.",
			func(b backedUp) float64 { return number(b.alarm.BackupLate) }),
		each("waypoint_backup_test_timestamp_seconds", "Time of the last restore test that passed; 0 if none has.",
			func(b backedUp) float64 { return float64(b.status.GetTestedAt().GetSeconds()) }),
		each("waypoint_backup_test_late", "1 if the last restore test has failed or is more than 8 days old.",
			func(b backedUp) float64 { return number(b.alarm.TestLate) }),
		gauges("waypoint_backup_restorable_timestamp_seconds",
			"Time of the oldest part that the bucket alone would bring back, with the journal; 0 if there is none.",
			c.emitRestorable, "project", "workspace"),
	}
}

func (c Config) emitRestorable(emit emit) {
	tx := c.Store.Read()
	if !c.leads() || tx.BucketObstacle() != "" {
		return
	}
	journalTo := map[state.WorkspaceRef]int64{}
	for _, progress := range c.Journals() {
		journalTo[state.WorkspaceOf(progress)] = progress.GetRestorableTo().GetSeconds()
	}
	for _, b := range tx.WorkspaceBackups("") {
		ref := state.WorkspaceOf(b.Draft)
		seconds := b.Restorable.GetTakenAt().GetSeconds()
		if b.Restorable != nil && len(b.Restorable.WithoutJournal()) == 0 {
			seconds = max(seconds, journalTo[ref])
		}
		if b.Covered {
			emit(float64(seconds), ref.Project, ref.Workspace)
		}
	}
}
