package maintenance

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/internal/backup"
)

const (
	fullEvery       = 7 * 24 * time.Hour
	retryBackupWait = time.Minute
	retryTestWait   = time.Hour // each restores all data
)

// work is a command for a member, and what is to be reported of it.
type work struct {
	instance string
	action   string
	args     []string
	report   *commandpb.DatabaseReport
}

// due returns what a database needs now. checkArchive says that it is time to look whether its changes reach the backups.
func due(status *databasepb.Status, now time.Time, checkArchive bool) []work {
	db, primary := status.GetDatabase(), status.With(databasepb.Role_ROLE_PRIMARY)
	if db.GetState() != databasepb.State_STATE_READY || primary.GetInstanceId() == "" {
		return nil
	}
	var list []work
	b, s := db.GetBackups(), db.GetBackups().GetStatus()
	age := func(t *timestamppb.Timestamp) time.Duration { return now.Sub(t.AsTime()) }
	// After a failure or a failover the archive may have a gap, which only a backup closes.
	failed := age(s.GetBackupFailure().GetAt()) < age(s.GetBackedUpAt())
	wanted := failed || age(s.GetBackedUpAt()) >= db.GetSpec().GetBackupEvery().AsDuration() || primary.GetTimeline() > b.GetTimeline()
	switch {
	case b.GetRequested() > b.GetAnswered() || wanted && age(s.GetBackupFailure().GetAt()) >= retryBackupWait:
		report, kind := &commandpb.DatabaseReport{Answers: b.GetRequested(), Timeline: primary.GetTimeline()}, "diff"
		if age(b.GetFullAt()) >= min(fullEvery, db.GetSpec().GetBackupKeep().AsDuration()) {
			report.Full, kind = true, "full"
		}
		list = append(list, work{primary.GetInstanceId(), database.ActionBackup, []string{kind}, report})
	case checkArchive && !failed:
		list = append(list, work{primary.GetInstanceId(), database.ActionArchiving, nil, &commandpb.DatabaseReport{}})
	}
	failed = age(s.GetTestFailure().GetAt()) < age(s.GetTestedAt())
	wanted = s.GetBackedUpAt() != nil && (failed || age(s.GetTestedAt()) >= backup.TestEvery)
	if b.GetTestsRequested() > b.GetTestsAnswered() || wanted && age(s.GetTestFailure().GetAt()) >= retryTestWait {
		// A replica spares the primary, and tests its own copy of backups that have no bucket.
		tester := cmp.Or(status.With(databasepb.Role_ROLE_REPLICA).GetInstanceId(), status.With(databasepb.Role_ROLE_SYNC_REPLICA).GetInstanceId(), primary.GetInstanceId())
		list = append(list, work{tester, database.ActionTest, nil, &commandpb.DatabaseReport{Test: true, Answers: b.GetTestsRequested()}})
	}
	return list
}
