package maintenance

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/database/members"
	"waypoint/internal/backup"
)

const (
	fullEvery       = 7 * 24 * time.Hour
	retryBackupWait = time.Minute
	retryTestWait   = time.Hour // long, because each test restores all data
	// retryRareTestWait takes its place for a database whose tests are rare, because they download much.
	retryRareTestWait = 3 * 24 * time.Hour
)

// work is a command for a member, and the report that follows the command. A switchover has no report.
type work struct {
	instance string
	action   string
	args     []string
	report   *commandpb.DatabaseReport
}

// keeping tells a backup how far back the older ones must still reach. Other work stays as it is.
func (w work) keeping(retention time.Duration) work {
	if w.action != database.ActionBackup {
		return w
	}
	args := []string{"", "", strconv.FormatInt(int64(max(1, (retention+time.Hour-1)/time.Hour)), 10)}
	copy(args, w.args) // The kind comes first, and then perhaps a path.
	w.args = args
	return w
}

// due returns what a database needs now. The members named in draining are about to stop. checkArchive says that it
// is time to look whether the database's changes reach the backups.
func due(status *databasepb.Status, draining []string, now time.Time, checkArchive bool) []work {
	primary := status.With(databasepb.Role_ROLE_PRIMARY)
	if status.GetDatabase().GetState() != databasepb.State_STATE_READY || primary.GetInstanceId() == "" {
		return nil
	}
	if slices.Contains(draining, primary.GetMember().GetName()) && members.CanHandOver(status) {
		return []work{{instance: primary.GetInstanceId(), action: database.ActionSwitchover}}
	}
	if status.GetDatabase().GetSpec().GetDisposable() {
		return nil
	}
	return append(dueBackup(status.GetDatabase(), primary, now, checkArchive), dueTest(status, draining, now)...)
}

// dueBackup returns a backup, a check of the archive, or nothing.
func dueBackup(db *databasepb.Database, primary *databasepb.MemberStatus, now time.Time, checkArchive bool) []work {
	backups := db.GetBackups()
	backedUpAt := backups.GetStatus().GetBackedUpAt().AsTime()
	failedAt := backups.GetStatus().GetBackupFailure().GetAt().AsTime()

	// After a failure or a failover the archive may have a gap, which only a backup closes.
	lastBackupFailed := failedAt.After(backedUpAt)
	failedOver := primary.GetTimeline() > backups.GetTimeline()
	scheduled := now.Sub(backedUpAt) >= db.GetSpec().GetBackupEvery().AsDuration()
	needed := lastBackupFailed || failedOver || scheduled
	mayRetry := now.Sub(failedAt) >= retryBackupWait
	requested := backups.GetRequested() > backups.GetAnswered()

	switch {
	case requested || needed && mayRetry:
		report := &commandpb.DatabaseReport{Answers: backups.GetRequested(), Timeline: primary.GetTimeline()}
		kind := "diff"
		if now.Sub(backups.GetFullAt().AsTime()) >= min(fullEvery, db.GetSpec().GetBackupKeep().AsDuration()) {
			report.Full = true
			kind = "full"
		}
		args := []string{kind}
		if store := db.GetSpec().GetStore(); store.GetGateway() {
			// A member that still has the files for its former store must not report a backup in this one.
			args = append(args, store.GetPath())
		}
		return []work{{primary.GetInstanceId(), database.ActionBackup, args, report}}
	case checkArchive && !lastBackupFailed:
		return []work{{primary.GetInstanceId(), database.ActionArchiving, nil, &commandpb.DatabaseReport{}}}
	}
	return nil
}

// dueTest returns a restore test, or nothing.
func dueTest(status *databasepb.Status, draining []string, now time.Time) []work {
	backups := status.GetDatabase().GetBackups()
	testedAt := backups.GetStatus().GetTestedAt().AsTime()
	failedAt := backups.GetStatus().GetTestFailure().GetAt().AsTime()

	hasBackup := backups.GetStatus().GetBackedUpAt() != nil
	every := backup.TestEvery(backups.GetStatus())
	needed := hasBackup && (failedAt.After(testedAt) || now.Sub(testedAt) >= every)
	wait := retryTestWait
	if every > backup.DefaultTestEvery {
		wait = retryRareTestWait
	}
	mayRetry := now.Sub(failedAt) >= wait
	requested := backups.GetTestsRequested() > backups.GetTestsAnswered()
	if !requested && !(needed && mayRetry) {
		return nil
	}
	// A replica spares the primary, and tests its own copy of backups that have no bucket.
	staying := &databasepb.Status{Members: slices.Clone(status.GetMembers())}
	staying.Members = slices.DeleteFunc(staying.Members, func(m *databasepb.MemberStatus) bool {
		return slices.Contains(draining, m.GetMember().GetName())
	})
	tester := cmp.Or(
		staying.With(databasepb.Role_ROLE_REPLICA).GetInstanceId(),
		staying.With(databasepb.Role_ROLE_SYNC_REPLICA).GetInstanceId(),
		status.With(databasepb.Role_ROLE_PRIMARY).GetInstanceId(),
	)
	report := &commandpb.DatabaseReport{Test: true, Answers: backups.GetTestsRequested()}
	return []work{{tester, database.ActionTest, nil, report}}
}
