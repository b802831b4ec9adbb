package prepare

import (
	"waypoint/api/databasepb"
)

// HostOfRunning returns the host to which a running database is bound. It returns "" if the database is bound to no
// host, or if it is not running, because its host may then be lost.
func HostOfRunning(status *databasepb.Status) string {
	if !status.Running() {
		return ""
	}
	return status.GetDatabase().GetSpec().GetPlacement().GetRunnerHost()
}
