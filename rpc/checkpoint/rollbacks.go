package checkpoint

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"waypoint/api/checkpointpb"
	"waypoint/api/deploymentpb"
	"waypoint/fsm/state"
	"waypoint/rpc/names"
)

// ListRollbacks says what a return to each of a workspace's kept checkpoints would do.
func (s *Service) ListRollbacks(
	ctx context.Context, req *checkpointpb.ListRollbacksRequest,
) (*checkpointpb.ListRollbacksResponse, error) {
	project, workspace := req.GetProject(), cmp.Or(req.GetWorkspace(), names.DefaultWorkspace)
	if err := cmp.Or(names.Check("project", project), names.Check("workspace", workspace)); err != nil {
		return nil, err
	}
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	present := tx.DraftCheckpoint(project, workspace)
	answer := &checkpointpb.ListRollbacksResponse{}
	for _, c := range state.KeptCheckpoints(tx, project, workspace) {
		r := &checkpointpb.Rollback{Checkpoint: c.WithoutSecrets()}
		// A command that is repeated must not undo itself.
		r.Preferred = answer.Find("") == nil && !c.GetKept().GetUndo() && !c.GetKept().IsRepeatedFailure()
		compareVolumes(tx, r, present)
		compareDatabases(tx, r, present, s.cfg.Now())
		compareApps(tx, r, present)
		answer.Rollbacks = append(answer.Rollbacks, r)
	}
	return answer, nil
}

func compareVolumes(tx *state.Tx, r *checkpointpb.Rollback, present *checkpointpb.Checkpoint) {
	if err := state.CheckSnapshots(tx, r.GetCheckpoint()); err != nil {
		r.Obstacle = err.Error()
	}
	for _, v := range present.GetVolumes() {
		then := r.GetCheckpoint().Volume(v.GetName())
		switch {
		case then.GetId() != "":
			r.Volumes = append(r.Volumes, v.GetName())
		case then != nil:
			r.Stays = append(r.Stays, "volume "+v.GetName()+", which had no snapshots as a plain volume")
		case tx.Copies(v.GetId()).InitialSnapshot() != nil:
			r.NewerVolumes = append(r.NewerVolumes, v.GetName())
		default:
			r.Stays = append(r.Stays, "volume "+v.GetName()+", which is newer than the checkpoint")
		}
	}
}

func compareDatabases(tx *state.Tx, r *checkpointpb.Rollback, present *checkpointpb.Checkpoint, now time.Time) {
	c := r.GetCheckpoint()
	for _, db := range c.GetDatabases() {
		if db.GetLsn() == "" {
			r.Stays = append(r.Stays, "database "+db.GetName()+", because Redis cannot return to an instant")
		} else {
			r.Databases = append(r.Databases, db.GetName())
			r.Obstacle = cmp.Or(r.GetObstacle(), tx.DatabaseObstacle(c, db, now))
		}
	}
	for _, db := range present.GetDatabases() {
		if c.Database(db.GetName()) == nil && !db.GetRecord().IsFormer() {
			r.Stays = append(r.Stays, "database "+db.GetName()+", which is newer than the checkpoint")
		}
	}
}

func compareApps(tx *state.Tx, r *checkpointpb.Rollback, present *checkpointpb.Checkpoint) {
	serving := map[string]uint64{}
	for _, app := range present.GetApps() {
		serving[app.GetName()] = app.GetVersion()
	}
	for _, app := range r.GetCheckpoint().GetApps() {
		name, version := app.GetName(), app.GetVersion()
		switch serving[name] {
		case version:
			r.Apps = append(r.Apps, fmt.Sprintf("%s stays at v%d", name, version))
		case 0:
			r.Apps = append(r.Apps, fmt.Sprintf("%s comes back with v%d", name, version))
		default:
			r.Apps = append(r.Apps, fmt.Sprintf("%s goes from v%d to v%d", name, serving[name], version))
		}
		delete(serving, name)
		exists := tx.Deployment(app.GetDeploymentId()).GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED
		recipe := tx.Recipe(app.GetDeploymentId())
		if !exists && recipe == nil {
			r.Obstacle = cmp.Or(r.GetObstacle(), fmt.Sprintf("v%d of app %s is destroyed, and has no recipe", version, name))
		}
		for _, mount := range recipe.GetLeftOut() {
			r.Stays = append(r.Stays, "app "+name+": "+mount)
		}
	}
	for name := range serving {
		r.Apps = append(r.Apps, name+" is destroyed, because it did not serve then")
	}
	slices.Sort(r.Apps)
}
