package metrics

import (
	"waypoint/api/databasepb"
	"waypoint/database/members"
)

// databases returns the metrics of the members of databases. Only the leader shows these metrics, as for backups.
func (c Config) databases() []family {
	each := func(name, help string, holds func(*databasepb.Status) bool) family {
		return gauges(name, help, func(emit emit) {
			if !c.leads() {
				return
			}
			tx := c.Store.Read()
			for _, db := range tx.Databases(nil) {
				if db.GetState() == databasepb.State_STATE_READY && !db.IsStopped() {
					status := members.Status(tx, db, c.Now())
					emit(number(holds(status)), db.GetApp().GetProject(), db.GetApp().GetWorkspace(), db.Name())
				}
			}
		}, "project", "workspace", "name")
	}
	return []family{
		each("waypoint_database_up", "1 if a database has a primary.",
			func(s *databasepb.Status) bool { return s.With(databasepb.Role_ROLE_PRIMARY) != nil }),
		each("waypoint_database_healthy", "1 if all members of a database serve, and a replica is in sync if it has any.",
			(*databasepb.Status).GetHealthy),
	}
}
