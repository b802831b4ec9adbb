package fsm

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/checkpointpb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/api/updatepb"
	"waypoint/errs"
	"waypoint/test/must"
)

func TestWhichReplacedDatabasesEndWithABackup(t *testing.T) {
	// endsWith replaces a database that a backup has, and checks with which backup it will be destroyed.
	endsWith := func(forJob string, saved *checkpointpb.Database, want string) func(scene) {
		return func(s scene) {
			former, successor := proto.CloneOf(s.database("first", "db", nil)), proto.CloneOf(s.database("second", "spare", nil))
			s.calls(s.job("r", opRestore, &jobpb.Spec{Checkpoint: &jobpb.CheckpointWork{Restore: &jobpb.RestoreWork{}}}))
			saved.Name, saved.Record = "db", proto.CloneOf(former)
			s.checkpoint(&checkpointpb.Checkpoint{Id: "c", SavedAt: s.now, ForJobId: forJob, Databases: []*checkpointpb.Database{saved}})

			noteReplacement(s.op, former, successor)
			s.want("the backup", former.GetKeptFor(), want)
		}
	}
	destroys := func(version uint32, phase databasepb.State, isAllowed bool) func(scene) {
		return func(s scene) {
			s.SetNodeVersion(version)
			job := proto.CloneOf(s.job("destroy", jobpb.Operation_OPERATION_DATABASE_DESTROY, nil))
			job.CreatedBy = ""
			s.calls(job)
			db := &databasepb.Database{Id: "needed", App: appNamed("db"), State: phase}
			s.want("the leader may destroy it", checkStillDispensable(s.op, db) == nil, isAllowed)
		}
	}

	eachScene(t, map[string]func(scene){
		"the restore's own backup has its rows":      endsWith("r", &checkpointpb.Database{Lsn: "0/1"}, "c"),
		"the bucket has the keys of Redis":           endsWith("r", &checkpointpb.Database{Repository: repositoryAt("db")}, "c"),
		"the backup of another job lacks later rows": endsWith("other", &checkpointpb.Database{Lsn: "0/1"}, ""),
		"only the database has the data":             endsWith("r", &checkpointpb.Database{}, ""),

		"the name stands for a database in use":   destroys(nodeVersion7, databasepb.State_STATE_READY, false),
		"half a database is of no use":            destroys(nodeVersion7, databasepb.State_STATE_DESTROYING, true),
		"servers of release 0.4 would not refuse": destroys(nodeVersion6, databasepb.State_STATE_READY, true),
	})
}

func TestWhichJobsAJobMayFollow(t *testing.T) {
	follow := func(s scene, id string) error {
		return checkAfter(s.op, &jobpb.Spec{Project: "shop", Workspace: "default", After: id})
	}

	eachScene(t, map[string]func(scene){
		"none of another workspace, whose errors it would show": func(s scene) {
			s.job("other", opBackup, &jobpb.Spec{Workspace: "staging"})
			s.wantRefusal(errs.NotFound, follow(s, "other"))
		},
		"a quick backup may have succeeded already": func(s scene) {
			s.end(s.job("backup", opBackup, nil), jobpb.State_STATE_SUCCEEDED)
			must.NoError(s, follow(s, "backup"))
		},
		"servers of release 0.4 ignore the field": func(s scene) {
			s.SetNodeVersion(nodeVersion6)
			must.NoError(s, follow(s, "unknown"))
		},
	})
}

func TestAnUndoEndsAllThatItsRestoreHasLeft(t *testing.T) {
	s := newScene(t)
	s.restoring(&projectpb.Restore{Phase: phaseIncomplete, CheckpointId: "saved"})
	s.job("restore", opRestore, nil)
	s.calls(s.job("undo", opRollback, &jobpb.Spec{Checkpoint: &jobpb.CheckpointWork{Id: "c", Restore: &jobpb.RestoreWork{}}}))
	half := proto.CloneOf(s.volume())
	half.Id, half.Name, half.Fill = "half", "half", &copiespb.Fill{JobId: "restore"}
	write(s, half)

	endRestoreByUndo(s.op)
	s.want("the queued restore is canceled", s.Job("restore").GetCancelRequested(), true)
	s.want("the half-filled volume is left", s.CopiesNamed("shop", "default", "half") != nil, false)
	s.want("the whole one is left", s.CopiesNamed("shop", "default", "data") != nil, true)
}

func TestWhichBranchesARestoreRecords(t *testing.T) {
	// afterRevert lets a forced restore of the kept checkpoint "c" fail, whose backup of the present is given.
	afterRevert := func(present *checkpointpb.Checkpoint, want int) func(scene) {
		return func(s scene) {
			s.checkpoint(&checkpointpb.Checkpoint{Id: "c", Kept: &checkpointpb.Kept{}})
			s.job("r", opRollback, &jobpb.Spec{Checkpoint: &jobpb.CheckpointWork{Id: "c", Restore: &jobpb.RestoreWork{Force: true}}})
			present.Id = "present"
			s.checkpoint(present)

			branchAfterUpdate(s.op, &updatepb.Update{Id: "r", CheckpointId: "present"}, updatepb.Step_STEP_END)
			s.want("the number of branches", len(s.branches()), want)
		}
	}

	eachScene(t, map[string]func(scene){
		"a reverted restore has changed nothing": afterRevert(&checkpointpb.Checkpoint{}, 0),
		"a volume without a backup has kept the restored files": afterRevert(&checkpointpb.Checkpoint{
			Volumes: []*checkpointpb.Volume{{Name: "data", Failure: "no writer"}},
		}, 1),
		"a database without a backup has kept the restored rows": afterRevert(&checkpointpb.Checkpoint{
			Databases: []*checkpointpb.Database{{Name: "db", Failure: "no primary"}},
		}, 1),
		"servers of release 0.5 record none": func(s scene) {
			s.SetNodeVersion(nodeVersion7)
			addBranch(s.op, "shop", &projectpb.Branch{Workspace: "default"})
			s.want("the number of branches", len(s.branches()), 0)
		},
		"the project's row stays small": func(s scene) {
			for i := range keptBranches + 1 {
				addBranch(s.op, "shop", &projectpb.Branch{Workspace: "default", JobId: fmt.Sprint(i)})
			}
			s.want("the oldest branch", s.branches()[0].GetJobId(), "1")
		},
		"the machines have no backup of a plain volume": func(s scene) {
			c := &checkpointpb.Checkpoint{Kept: &checkpointpb.Kept{}, Volumes: append(filesIn("c"), &checkpointpb.Volume{Name: "plain"})}
			s.want("the volumes", branchTo(c, "default", "r").GetVolumes(), []string{"data"})
		},
		"a database that the bucket lacks stays as it is": func(s scene) {
			c := s.savedIn("c")
			c.Databases = []*checkpointpb.Database{{Name: "left out", Lsn: "0/1"}}
			s.want("the databases", branchTo(c, "default", "r").GetDatabases(), []string{})
		},
		"the files of a failed version descend from no known state": func(s scene) {
			failed := takenSnapshot("failed", copiespb.Snapshot_KIND_RESTORE)
			failed.OfUpdate, failed.CreatedAt = true, s.now
			s.volume(failed)
			work := &jobpb.CheckpointWork{Id: "failed", Restore: &jobpb.RestoreWork{Volume: "data"}}

			b := branchInPlace(s.op, s.job("r", opRollback, &jobpb.Spec{Checkpoint: work}))
			s.want("the branch has no source", b != nil && b.GetSourceAt() == nil, true)
		},
		"a branch without a job has made no database": func(s scene) {
			addBranch(s.op, "shop", &projectpb.Branch{Workspace: "default"})
			at := s.ago(time.Hour)
			s.want("the time", timeInArchive(s.op, s.database("db", "db", nil), &jobpb.RestoreWork{At: at}).AsTime(), at.AsTime())
		},
		"databases with all of their rows have discarded none": func(s scene) {
			s.withLostDatabase()
			branchInSteps(s.op, &projectpb.Restore{Workspace: "default", Newest: true}, s.Checkpoint("c"))
			s.want("the databases", s.branches()[0].GetDatabases(), []string{})
		},
	})
}
