package fsm

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/apppb"
	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/api/copiespb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/api/volumepb"
	"waypoint/fsm/state"
)

func repositoryAt(path string) *checkpointpb.Repository {
	return &checkpointpb.Repository{Store: &backuppb.Store{Bucket: "b", Path: path, Gateway: true}}
}

// savedIn returns a saved checkpoint with one volume in each of some repositories.
func (s scene) savedIn(id string, paths ...string) *checkpointpb.Checkpoint {
	c := &checkpointpb.Checkpoint{Id: id, Project: "shop", Workspace: "default", TakenAt: s.now, SavedAt: s.now}
	for _, path := range paths {
		c.Volumes = append(c.Volumes, &checkpointpb.Volume{Name: path, BackupId: id, Repository: repositoryAt(path)})
	}
	return c
}

// saveDaily gives a workspace the backups "day0" to "day12", by their ages, and a block that keeps the volume "data" for
// a day. It returns the location of that volume's backups.
func (s scene) saveDaily(workspace string) string {
	write(s, &bucketpb.Settings{Folder: "f", Schedule: &bucketpb.Schedule{MinKeep: durationpb.New(aDay)}})
	block := &volumepb.Backups{
		Id:       "block",
		App:      &apppb.Ref{Project: "shop", Workspace: workspace, App: "web"},
		Schedule: &volumepb.Schedule{Volume: "data", Keep: durationpb.New(aDay), Store: &backuppb.Store{Bucket: "own"}},
	}
	s.editProject(func(p *projectpb.Project) { p.Backups = append(p.Backups, block) })

	for age := range 13 {
		c := s.savedIn(fmt.Sprint("day", age), "other")
		c.Workspace, c.TakenAt = workspace, s.ago(time.Duration(age)*aDay)
		repository := &checkpointpb.Repository{Store: block.Repository()}
		c.Volumes = append(c.Volumes, &checkpointpb.Volume{Name: "data", BackupId: "b", Repository: repository})
		write(s, c)
	}
	return block.Repository().Location()
}

func (s scene) hasFilesOf(id string) bool { return s.Checkpoint(id).Volume("data").GetBackupId() != "" }

// scheduledOnMachines adds a backup on the machines whose day is over, and a newer one in the bucket.
func (s scene) scheduledOnMachines(id string, outcome checkpointpb.Kept_Outcome) {
	s.checkpoint(&checkpointpb.Checkpoint{
		Id: id, TakenAt: s.ago(3 * aDay), Reason: backuppb.Reason_REASON_SCHEDULE, Kept: &checkpointpb.Kept{Outcome: outcome},
	})
	write(s, s.savedIn("saved", "data"))
}

func TestWhatExpirySpares(t *testing.T) {
	eachScene(t, map[string]func(scene){
		"a running restore reads the part": func(s scene) {
			location := s.saveDaily("default")
			s.job("r", opRollback, &jobpb.Spec{Checkpoint: &jobpb.CheckpointWork{Id: "day12", Restore: &jobpb.RestoreWork{FromBucket: true}}})

			expireRepository(s.op, state.WorkspaceRef{Project: "shop", Workspace: "default"}, location, aDay)
			s.want("the restore's backup has the files", s.hasFilesOf("day12"), true)
			s.want("the next one has the files", s.hasFilesOf("day11"), false)
		},
		"nothing expires in a workspace that has made no new backup": func(s scene) {
			s.saveDaily("staging")
			thinCheckpoints(s.op, "shop", "default")
			s.want("the oldest backup has the files", s.hasFilesOf("day12"), true)

			thinCheckpoints(s.op, "shop", "staging")
			s.want("after its own backup, it has the files", s.hasFilesOf("day12"), false)
		},
		"servers of release 0.4 would keep the backup on the machines": func(s scene) {
			s.scheduledOnMachines("old", checkpointpb.Kept_OUTCOME_SUCCEEDED)
			for _, version := range []uint32{nodeVersion6, nodeVersion7} {
				s.SetNodeVersion(version)
				thinCheckpoints(s.op, "shop", "default")
				s.want(fmt.Sprint("it is left in version ", version), s.Checkpoint("old") != nil, version == nodeVersion6)
			}
		},
		"the job of the backup has not reported its outcome": func(s scene) {
			s.scheduledOnMachines("open", checkpointpb.Kept_OUTCOME_UNSPECIFIED)
			expireOnMachines(s.op, "shop", "default")
			s.want("it is left", s.Checkpoint("open") != nil, true)
		},
		"objects of other parts and of images are still missing": func(s scene) {
			c := s.savedIn("c", "expired", "other")
			c.Missing = []*checkpointpb.Missing{{Path: "expired"}, {Path: "other"}, {Image: "web"}}

			dropRepository(c, "s3://b/expired", "it has expired")
			s.want("the number of missing objects", len(c.GetMissing()), 2)
		},
		"older backups of a destroyed workspace need the secrets in an empty one": func(s scene) {
			older := s.savedIn("older", "data")
			older.TakenAt = s.ago(aDay)
			write(s, older)
			last := s.savedIn("last")
			last.Settings = &checkpointpb.Settings{}

			putOrDelete(s.op, write(s, last))
			s.want("it is left", s.Checkpoint("last") != nil, true)

			deleteCheckpoint(s.op, older)
			putOrDelete(s.op, last)
			s.want("without older backups, it is left", s.Checkpoint("last") != nil, false)
		},
	})
}

func TestWhichSnapshotsACrowdedVolumeKeeps(t *testing.T) {
	// crowd adds snapshots after the oldest one, and checks that only later ones make room.
	crowd := func(s scene, oldest *copiespb.Snapshot, handover *copiespb.Handover) {
		v := proto.CloneOf(s.volume(oldest))
		v.Handover = handover
		for i := range maxSnapshots {
			v.Snapshots = append(v.Snapshots, takenSnapshot(fmt.Sprint(i), copiespb.Snapshot_KIND_DEPLOYMENT))
		}

		makeRoomForSnapshot(s.op, v)
		s.want("the oldest is left", v.Snapshot("oldest") != nil, true)
		s.want("the next is left", v.Snapshot("0") != nil, false)
	}
	oldest := func() *copiespb.Snapshot { return takenSnapshot("oldest", copiespb.Snapshot_KIND_DEPLOYMENT) }

	eachScene(t, map[string]func(scene){
		"a rollback returns a newer volume to its first snapshot": func(s scene) {
			first := oldest()
			first.Initial = true
			crowd(s, first, nil)
		},
		"a checkpoint has the snapshot": func(s scene) {
			kept := oldest()
			kept.OfCheckpoint = true
			crowd(s, kept, nil)
		},
		"the writer is returning to the snapshot": func(s scene) { crowd(s, oldest(), &copiespb.Handover{SnapshotId: "oldest"}) },
		"a restore names the snapshot": func(s scene) {
			s.job("r", opRollback, &jobpb.Spec{Checkpoint: &jobpb.CheckpointWork{Id: "oldest", Restore: &jobpb.RestoreWork{Volume: "data"}}})
			crowd(s, oldest(), nil)
		},
	})
}
