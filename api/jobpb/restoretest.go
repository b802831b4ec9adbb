package jobpb

import (
	"crypto/rand"
	"strings"
)

// TestPrefix begins the names of the forks in which backups are tested.
const TestPrefix = "backup-test-"

// NewRestoreTest returns a job that tests a saved checkpoint. Its fork has a random name, so that nothing that an
// earlier test has left on a machine can pass for restored data.
func NewRestoreTest(project, checkpointID string) *Spec {
	return &Spec{
		Operation:  Operation_OPERATION_WORKSPACE_RESTORE,
		Project:    project,
		Workspace:  TestPrefix + strings.ToLower(rand.Text()[:6]),
		Checkpoint: &CheckpointWork{Id: checkpointID, Isolated: true, StartEmpty: true},
	}
}

// TestsRestore reports whether the job restores a checkpoint only to test it.
func (x *Spec) TestsRestore() bool { return x.RestoresWorkspace() && x.GetCheckpoint().GetIsolated() }
