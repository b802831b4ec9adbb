package data

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"waypoint/api/checkpointpb"
	"waypoint/api/copiespb"
	"waypoint/api/jobpb"
	"waypoint/api/workspacepb"
	"waypoint/runner/databases"
	"waypoint/runner/job"
	"waypoint/runner/volumes"
)

// pendingCopies are the copies of databases that wait for a checkpoint, by their names.
type pendingCopies map[string]*databases.PendingCopy

// Fork gives the job's workspace the databases and volumes of the forked workspace that it does not have yet.
// It returns the checkpoint that it has copied, or nil if it has needed none.
func Fork(ctx context.Context, j Job) (*checkpointpb.Checkpoint, error) {
	pending := pendingCopies{}
	defer func() {
		for _, c := range pending {
			c.Close(ctx)
		}
	}()
	kept, needsCheckpoint, err := j.forkDatabases(ctx, pending)
	if err != nil {
		return nil, err
	}
	if !needsCheckpoint {
		return kept, j.forkVolumes(ctx, nil) // The fork's time selects the snapshots of a kept checkpoint.
	}
	checkpoint, err := TakeCheckpoint(ctx, j.Job)
	if err != nil {
		return nil, err
	}
	for _, db := range checkpoint.GetDatabases() {
		if db.GetLsn() != "" && pending[db.GetName()] == nil {
			j.warnOfEarlierCopy("database " + db.GetName())
		}
	}
	for _, name := range slices.Sorted(maps.Keys(pending)) {
		err := j.Stage("start database", name, func() (string, error) {
			return pending[name].Finish(ctx, checkpoint.Database(name))
		})
		if err != nil {
			return nil, err
		}
	}
	return checkpoint, j.forkVolumes(ctx, checkpoint)
}

func (j Job) warnOfEarlierCopy(what string) {
	j.Printf("Warning: the data is not all of one instant: an interrupted job has copied %s. "+
		"If that matters, destroy the fork and make it again.\n", what)
}

// forkDatabases copies the databases, and adds to pending. It asks for the sources again after each copy, because a
// primary may have changed in the meantime. It returns the kept checkpoint that the job names, if any.
func (j Job) forkDatabases(
	ctx context.Context, pending pendingCopies,
) (kept *checkpointpb.Checkpoint, needsCheckpoint bool, _ error) {
	copied := map[string]bool{}
	isLeft := func(source *workspacepb.Source) bool { return !copied[databases.NameOfCopy(source)] }
	for {
		answer, err := workspacepb.NewWorkspaceServiceClient(j.Conn).GetSources(ctx, &workspacepb.GetSourcesRequest{})
		if err != nil {
			return nil, false, fmt.Errorf("list the databases of workspace %s: %w", j.Spec.GetFork().GetFrom(), err)
		}
		needsCheckpoint = needsCheckpoint || answer.GetNeedsCheckpoint()
		next := slices.IndexFunc(answer.GetSources(), isLeft)
		if next < 0 {
			return answer.GetCheckpoint(), needsCheckpoint, nil
		}
		source := answer.GetSources()[next]
		name := databases.NameOfCopy(source)
		err = j.Stage("copy database", name, func() (string, error) {
			if !needsCheckpoint {
				return Databases(j).Fork(ctx, source, cmp.Or(answer.GetCheckpoint().GetTakenAt(), j.Spec.GetFork().GetAt()))
			}
			c, message, err := Databases(j).ForkForCheckpoint(ctx, source)
			if c != nil {
				pending[name] = c
			}
			return message, err
		})
		if err != nil {
			return nil, false, err
		}
		copied[name] = true
	}
}

// forkVolumes copies each volume that the job's workspace does not have yet. The checkpoint may be nil.
func (j Job) forkVolumes(ctx context.Context, checkpoint *checkpointpb.Checkpoint) error {
	sources, err := volumes.Fork{Job: j.volume("")}.Sources(ctx)
	if err != nil {
		return err
	}
	for _, v := range checkpoint.GetVolumes() {
		at := slices.IndexFunc(sources, func(source volumes.Source) bool { return source.Name() == v.GetName() })
		switch {
		case v.GetSnapshotId() == "":
		case at < 0:
			j.warnOfEarlierCopy("volume " + v.GetName())
		default:
			sources[at].Snapshot = &copiespb.Snapshot{Id: v.GetSnapshotId(), Kind: copiespb.Snapshot_KIND_BACKUP}
		}
	}
	for _, source := range sources {
		name := "volume " + source.Name()
		err := j.Stage(name, "", func() (string, error) {
			if source.NeedsEngine() {
				part := job.NewPart(j.Job, j.runnerFor(source), source.Name(), nil)
				return job.RunPart(ctx, j.Job, part, j.Progress(name))
			}
			return volumes.Fork{Job: j.volume(name)}.BySnapshot(ctx, source)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// runnerFor selects a runner on the machine of a volume. The backup of a missing volume is restored on this machine.
func (j Job) runnerFor(source volumes.Source) *jobpb.Target {
	record := source.GetVolume()
	if record.Missing() {
		return job.HostTarget(j.Job, j.Host)
	}
	return job.HostTarget(j.Job, record.Agent())
}

// CheckFork refuses to fork a workspace with a volume that has nothing of the wanted time.
func CheckFork(ctx context.Context, j Job) error {
	_, err := volumes.Fork{Job: j.volume("")}.Sources(ctx)
	return err
}
