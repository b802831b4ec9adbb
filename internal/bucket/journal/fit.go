package journal

import (
	"maps"

	"waypoint/api/checkpointpb"
	"waypoint/api/journalpb"
)

// Misfit says why an entry cannot bring back its whole workspace, or returns "". The files would come from the saved
// checkpoint base, and the releases from the backup or the outline releases, which may be the same one.
func Misfit(e *journalpb.Entry, base, releases *checkpointpb.Checkpoint) string {
	if !maps.Equal(releases.Deployments(), e.GetDeployments()) {
		return "no backup has the versions that served then"
	}
	for _, v := range releases.GetVolumes() {
		switch {
		case v.GetBackupId() == "":
		case v.GetId() == "" || !v.GetRepository().GetStore().GetGateway():
			return "volume " + v.GetName() + " is a plain volume or has a bucket of its own, and so has no journal"
		case e.Volume(v.GetName()).GetId() != v.GetId():
			return "volume " + v.GetName() + " is not in the journal"
		}
	}
	for _, db := range releases.GetDatabases() {
		record := db.GetRecord()
		position := journalpb.PositionOf(e.GetDatabases(), record.GetId())
		switch {
		case db.GetRepository() == nil || record.IsFormer():
		case base.Database(db.GetName()).GetRepository().GetStore().Location() != db.GetRepository().GetStore().Location():
			return "database " + db.GetName() + " is newer than the backup"
		case db.GetLsn() != "" && position.GetLocation() != db.GetRepository().GetStore().Location():
			return "the archive of database " + db.GetName() + " does not reach that time"
		}
	}
	return ""
}
