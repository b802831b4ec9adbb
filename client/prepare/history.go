package prepare

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"waypoint/api/backuppb"
	"waypoint/api/historypb"
	"waypoint/client"
	"waypoint/errs"
	"waypoint/internal/backup"
)

// PlanRestore asks the cluster what a restore would do. It fails with errs.Unimplemented if the servers are too old for the
// request, which it changes.
func PlanRestore(ctx context.Context, cc grpc.ClientConnInterface, request *historypb.PlanRequest) (*historypb.Plan, error) {
	request.Revision = historypb.Revision
	plan, err := historypb.NewHistoryServiceClient(cc).PlanRestore(ctx, request, client.Waits(backup.SearchLimit))
	needsRevision := request.GetInBucket() || request.GetHost()+request.GetImage()+request.GetFrom() != ""
	release := "0.5"
	if needsRevision {
		release = "0.6"
	}
	if errs.Is(err, errs.Unimplemented) || (err == nil && needsRevision && plan.GetRevision() == 0) {
		return nil, errs.New(errs.Unimplemented, `this needs release %s on all servers: until then, use `+
			`"waypoint backup restore", "waypoint volume restore" or "waypoint database restore"`, release)
	}
	return plan, err
}

// UndoOfJobs returns the request that undoes the restore which these jobs have made in this order, or nil. The backups are
// those of its workspace, newest first.
func UndoOfJobs(backups []*historypb.Backup, jobIDs ...string) *historypb.PlanRequest {
	for _, id := range jobIDs {
		at := slices.IndexFunc(backups, func(b *historypb.Backup) bool {
			return id != "" && b.GetJobId() == id && b.GetReason() == backuppb.Reason_REASON_RESTORE
		})
		if at < 0 {
			continue
		}
		b := backups[at]
		if b.GetUndo() == nil && hasTarget(b) { // The servers have release 0.5.
			_, path, _ := strings.Cut(b.GetTarget(), ":")
			return &historypb.PlanRequest{Id: b.GetId(), Target: b.GetTarget(), Delete: path != ""}
		}
		return b.GetUndo()
	}
	return nil
}

// hasTarget reports whether a backup can bring back what the restore after it has changed.
func hasTarget(b *historypb.Backup) bool {
	name, _, isVolume := strings.Cut(b.GetTarget(), ":")
	switch {
	case name == "":
		return b.GetObstacle() == ""
	case isVolume:
		return slices.ContainsFunc(b.GetVolumes(), func(v *historypb.Volume) bool { return v.GetName() == name })
	}
	return slices.Contains(b.GetDatabases(), name)
}
