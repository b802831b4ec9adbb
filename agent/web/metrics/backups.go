package metrics

import (
	"time"

	"waypoint/api/backuppb"
	"waypoint/database/members"
	"waypoint/fsm/state"
	"waypoint/internal/backup"
)

// backedUp is something that has backups by a schedule.
type backedUp struct {
	project, workspace string
	kind, name         string // "volume" or "database", and its name in the project file
	status             *backuppb.Status
	alarm              backup.Alarm
}

// backedUpIn lists all that has backups by a schedule.
func backedUpIn(tx *state.Tx, now time.Time) []backedUp {
	var all []backedUp
	for _, p := range tx.Projects() {
		for _, b := range p.GetBackups() {
			if s := b.GetSchedule(); b.On() {
				alarm := backup.Check(b.GetStatus(), s.GetEvery().AsDuration(), now)
				all = append(all, backedUp{p.GetName(), b.GetApp().GetWorkspace(), "volume", s.GetVolume(), b.GetStatus(), alarm})
			}
		}
	}
	for _, db := range tx.Databases(nil) {
		all = append(all, backedUp{db.GetApp().GetProject(), db.GetApp().GetWorkspace(), "database", db.Name(), db.GetBackups().GetStatus(), members.Alarm(db, now)})
	}
	return all
}

// backups is about the backups of projects' data. Only the leader shows them, so that each raises one alert.
func (c Config) backups() []family {
	each := func(name, help string, value func(backedUp) float64) family {
		return gauges(name, help, func(emit emit) {
			if c.Cluster.Consensus.Leading() == nil {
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
		each("waypoint_backup_late", "1 if the newest backup is too old for its schedule, or those of a database fail.",
			func(b backedUp) float64 { return number(b.alarm.BackupLate) }),
		each("waypoint_backup_test_timestamp_seconds", "Time of the last restore test that passed; 0 if none has.",
			func(b backedUp) float64 { return float64(b.status.GetTestedAt().GetSeconds()) }),
		each("waypoint_backup_test_late", "1 if the last restore test has failed or is more than 8 days old.",
			func(b backedUp) float64 { return number(b.alarm.TestLate) }),
	}
}
