package state

import (
	"cmp"
	"fmt"
	"time"

	"waypoint/api/checkpointpb"
	"waypoint/api/machinepb"
	"waypoint/api/projectpb"
	"waypoint/fsm/state/handover"
	"waypoint/internal/access"
	"waypoint/internal/amount"
	"waypoint/internal/backup"
)

// This file has the queries about the tests that restore whole workspaces.

const (
	// A test leaves this much of a machine's memory and disk to others.
	testSpareMemory = 256 << 20
	testSpareDisk   = 2 << 30
	// testDatabaseMemory is what the member of a restored database counts as.
	testDatabaseMemory = 256 << 20
)

// IsTest reports whether a workspace exists only to test a backup, or to rehearse an update.
func (tx *Tx) IsTest(project, workspace string) bool {
	purpose := PurposeOf(tx.Fork(project, workspace))
	return purpose == ForBackupTest || purpose == ForRehearsal
}

// TestedWorkspace returns the source of a workspace for which IsTest is true, and otherwise "".
func (tx *Tx) TestedWorkspace(project, workspace string) string {
	tx = tx.For(access.Everything())
	if !tx.IsTest(project, workspace) {
		return ""
	}
	return tx.Fork(project, workspace).GetFrom()
}

// TestFork returns the fork in which a backup is tested, or nil. A cluster has at most one.
func (tx *Tx) TestFork() *projectpb.Fork {
	for _, fork := range tx.Forks("") {
		if PurposeOf(fork) == ForBackupTest {
			return fork
		}
	}
	return nil
}

// RestoreTest returns the results of a workspace's tests, or nil.
func (tx *Tx) RestoreTest(project, workspace string) *projectpb.RestoreTest {
	for _, test := range tx.Project(project).GetRestoreTests() {
		if test.GetWorkspace() == workspace {
			return test
		}
	}
	return nil
}

// TestObstacle says why a saved checkpoint cannot be tested now, or returns "". It names nothing of other projects.
func (tx *Tx) TestObstacle(c *checkpointpb.Checkpoint) string {
	tx = tx.For(access.Everything())
	if obstacle := cmp.Or(tx.BackupRefusal(WorkspaceOf(c)), tx.OfflineObstacle()); obstacle != "" {
		return obstacle
	}
	if fork := tx.TestFork(); fork != nil {
		return "the test in workspace " + fork.GetWorkspace() + " must end and be removed first"
	}
	return tx.lackOfRoom(c, TestsOnClones(tx, c))
}

// TestsOnClones reports whether the machines lack the room to test a checkpoint with all files from the bucket.
func TestsOnClones(tx *Tx, c *checkpointpb.Checkpoint) bool {
	return MakesClones(tx) && tx.lackOfRoom(c, false) != ""
}

// roomForFiles returns the bytes that the test of a checkpoint's volumes needs on a disk, and in a store.
func roomForFiles(tx *Tx, c *checkpointpb.Checkpoint, onClones bool) (disk, store uint64) {
	for _, v := range c.GetVolumes() {
		present := tx.Copies(v.GetId())
		switch {
		case !MakesClones(tx): // They are fetched first, and then copied into their volumes.
			disk += 2 * v.GetBytes()
			store += 2 * v.GetBytes()
		case v.GetId() == "":
			disk += v.GetBytes()
		case !onClones || !tx.IsInUse(present) || present.Damage(present.GetWriter()) != nil:
			store += v.GetBytes() + v.GetBytes()/2 // The store keeps a reserve, and the journal is replayed in a clone.
		}
	}
	return disk, store
}

// lackOfRoom says what the machines lack for a copy of a workspace, or returns "". Any of them may get all of it.
func (tx *Tx) lackOfRoom(c *checkpointpb.Checkpoint, onClones bool) string {
	machines, obstacle := tx.machinesForTests()
	if obstacle != "" {
		return obstacle
	}

	var memory uint64 = testSpareMemory
	disk, store := roomForFiles(tx, c, onClones)
	disk += testSpareDisk
	for _, app := range c.GetApps() {
		d := tx.Deployment(app.GetDeploymentId())
		memory += uint64(instanceMemory(d)) * uint64(max(d.GetInstances(), 1))
	}
	for _, db := range c.GetDatabases() {
		memory += testDatabaseMemory
		disk += db.GetBytes()
	}
	for _, image := range c.GetImages() {
		disk += image.GetBytes()
	}
	for _, m := range machines {
		lacks := func(bytes uint64, what string) string {
			return fmt.Sprintf("it needs %s of %s, and machine %s has less", amount.Bytes(bytes), what, m.GetName())
		}
		switch facts := m.GetFacts(); {
		case facts.GetMemoryAvailableBytes() < memory:
			return lacks(memory, "free memory")
		case facts.GetDiskFreeBytes() < disk:
			return lacks(disk, "free disk space")
		case storeSpace(facts).Free < handover.Bounded(store):
			return lacks(store, "room in the volume storage")
		}
	}
	return ""
}

// machinesForTests returns the machines that may get the copy of a workspace, or why a test must wait. It waits for
// planned work, which ends soon, but not for a fault, during which the backups matter most.
func (tx *Tx) machinesForTests() (working []*machinepb.Machine, obstacle string) {
	for _, m := range tx.Machines() {
		status := StatusOf(m)
		if status.Reachable && status.Schedulable && tx.HasBackupRunner(m.GetName()) {
			working = append(working, m)
			continue
		}

		obstacle = "machine " + m.GetName() + " takes no work, so the others have no room to spare"
		isPlanned := !status.Schedulable && !status.DrainedForFault && !m.GetDrain().IsAutomatic()
		if isPlanned || tx.Meta().NodeVersion < 10 {
			return nil, obstacle
		}
	}

	if len(working) == 0 {
		return nil, obstacle
	}
	return working, ""
}

// DueTestObstacle says why a workspace whose backups are not proven cannot be tested now, or returns "".
func (tx *Tx) DueTestObstacle(b *WorkspaceBackup, now time.Time) string {
	isProven := b.Status.GetTestFailure() == nil && now.Sub(b.Status.GetTestedAt().AsTime()) < backup.TestEvery(b.Status)
	if isProven || b.TestOff || !b.Covered || b.Restorable == nil {
		return ""
	}
	return tx.TestObstacle(b.Restorable)
}
