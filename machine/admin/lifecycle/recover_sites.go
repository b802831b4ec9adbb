package lifecycle

import (
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/volumepb"
)

// This file finds what is still down after a recovery. It needs only the cluster's state, so a later command can go on.

// StrandedVolumes returns the volumes for which IsStranded is true.
func (c *Cluster) StrandedVolumes() []*volumepb.Volume {
	return slices.DeleteFunc(slices.Clone(c.Volumes), func(v *volumepb.Volume) bool { return !IsStranded(v.GetCopies()) })
}

// goneHosts returns the sorted names of the machines that have left the cluster with members of databases.
func (c *Cluster) goneHosts() (hosts []string) {
	for _, status := range c.Databases {
		for _, m := range status.GetMembers() {
			host := m.GetMember().GetHost()
			isGone := !c.Machine(host).GetRegistered() && c.Runner(host) == nil && m.GetInstanceId() == ""
			if isGone && isInSwarm(status.GetDatabase()) && !status.GetDatabase().IsFormer() {
				hosts = append(hosts, host)
			}
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

func isInSwarm(db *databasepb.Database) bool { return db.GetSpec().GetPlacement().GetSwarm() != "" }

// IsDown reports whether a database that apps may use has no primary.
func IsDown(status *databasepb.Status) bool {
	db := status.GetDatabase()
	return db.GetState() == databasepb.State_STATE_READY && !db.IsFormer() && status.With(databasepb.Role_ROLE_PRIMARY) == nil
}

// DownApps returns the released apps of the swarm that are not healthy.
func DownApps(c *Cluster) (apps []*apppb.Ref) {
	for _, app := range c.Apps {
		d := app.GetReleased()
		isFollowedByFailure := d.GetId() != app.GetDeployment().GetId() && app.GetConnectedOthers() > 0
		isInUse := isService(d) && d.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED && !d.IsOver()
		if isInUse && !app.GetHealthy() && !isFollowedByFailure {
			apps = append(apps, d.GetApp())
		}
	}
	return apps
}

// HasData reports whether a workspace has a writer for each volume, and a primary for each database.
func HasData(c *Cluster, workspace *apppb.Ref) bool {
	lacksFiles := func(v *volumepb.Volume) bool {
		isLost := v.GetVolume().Missing() && v.GetProblem() != ""
		lacksWriter := IsStranded(v.GetCopies()) || v.GetCopies().GetPhase() == copiespb.Volume_PHASE_HANDOVER
		return scopeFlags(VolumeRef(v)) == scopeFlags(workspace) && (isLost || lacksWriter)
	}
	lacksRows := func(status *databasepb.Status) bool {
		return scopeFlags(status.GetDatabase().GetApp()) == scopeFlags(workspace) && IsDown(status)
	}
	return !slices.ContainsFunc(c.Volumes, lacksFiles) && !slices.ContainsFunc(c.Databases, lacksRows)
}

// awaitsRecovery reports whether sites are down in a way that a recovery may have left behind.
func (c *Cluster) awaitsRecovery() bool {
	hasDownDatabase := slices.ContainsFunc(c.Databases, IsDown)
	if len(c.StrandedVolumes()) > 0 || (hasDownDatabase && len(c.goneHosts()) > 0) {
		return true
	}
	return len(c.Members) == 1 && (hasDownDatabase || len(DownApps(c)) > 0)
}

// SeeStatus returns the advice for an app that is down for an unknown reason.
func SeeStatus(app *apppb.Ref) *Todo {
	return &Todo{Text: "The app " + path(app) + " is not ready. To see why, run:", Commands: []string{"waypoint status " + scopeFlags(app)}}
}
