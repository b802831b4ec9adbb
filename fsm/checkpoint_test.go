package fsm_test

import (
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/jobpb"
	"waypoint/errs"
)

// checkpointBy returns the record of a checkpoint of the default workspace, with a round for the volume "data".
func (m *machine) checkpointBy(job, id string, generation uint64) *commandpb.CheckpointRecord {
	c := m.store.Read().DraftCheckpoint("shop", "default")
	c.Id = id
	rounds := map[string]*copiespb.Round{"data": {Generation: generation, Sequence: 7}}
	return &commandpb.CheckpointRecord{Fence: fenceOf(job, 1), Checkpoint: c, Rounds: rounds}
}

func TestAJobHasOneCheckpointWhichEndsWithIt(t *testing.T) {
	m := newStores(t).withCopies("data")
	m.endUp()
	m.running("build", "new", spec(jobpb.Operation_OPERATION_BUILD))
	m.refused(errs.PermissionDenied, m.as(commandpb.JobTokenID("build", 1), m.checkpointBy("build", "stolen", 1)))
	m.running("fork", "new", inTrial(jobpb.Operation_OPERATION_WORKSPACE_FORK))
	token := commandpb.JobTokenID("fork", 1)
	m.ok(m.as(token, m.checkpointBy("fork", "first", 1)))
	m.ok(m.as(token, m.checkpointBy("fork", "second", 1)))
	m.refused(errs.Conflict, m.as(token, m.checkpointBy("fork", "of another primary machine", 2)))
	all, snapshots := m.store.Read().Checkpoints("", ""), m.copies("data").GetSnapshots()
	if len(all) != 1 || len(snapshots) != 1 || snapshots[0].GetId() != "second" || snapshots[0].GetRound().GetSequence() != 7 {
		t.Fatalf("the checkpoints are %v, and the snapshots %v", all, snapshots)
	}

	m.failJob("fork")
	if all, snapshots := m.store.Read().Checkpoints("", ""), m.copies("data").GetSnapshots(); len(all)+len(snapshots) > 0 {
		t.Errorf("the job has left %v and %v", all, snapshots)
	}
}
