// Package backup says when the backups of a volume or a database need attention, so that the command
// line, the web UI and the metrics agree. It also checks how users name stores, and says which checkpoints
// are kept. It does not know how backups are made.
package backup

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/backuppb"
	"waypoint/internal/amount"
)

const (
	// A backup is late after its interval plus a grace period, which is half of the interval within these bounds.
	minGrace, maxGrace = 10 * time.Minute, 6 * time.Hour
	// firstGrace is how long the first backup may take. It is short because nothing can be restored until that
	// backup has ended, and the backup may hang.
	firstGrace = 15 * time.Minute
	// testGrace is how long a restore test may be overdue.
	testGrace = day
	day       = 24 * time.Hour
)

// Alarm says what is wrong with backups. The zero value means that nothing is.
type Alarm struct {
	BackupLate bool   // the newest backup is too old, or there is none
	TestLate   bool   // the last restore test has failed or is too old
	Message    string // for users, about the worse of the two: "no backup for 3h (due every 1h): connection refused"
}

// Check returns the alarm for backups that are due at the given interval. A single failed backup raises no alarm,
// because the next attempt may succeed in time. A failed restore test raises one, and so does a first backup that
// takes long. A nil status means that backups are off.
func Check(s *backuppb.Status, every time.Duration, now time.Time) Alarm {
	if s == nil {
		return Alarm{}
	}
	// What has never happened counts from the time when backups were turned on.
	age := func(at *timestamppb.Timestamp) time.Duration { return now.Sub(latest(at, s.GetSince())) }
	backupError := unresolved(s.GetBackupFailure(), s.GetBackedUpAt())
	testError := unresolved(s.GetTestFailure(), s.GetTestedAt())
	backupAge := age(s.GetBackedUpAt())
	testAge := age(s.GetTestedAt())
	grace := min(max(every/2, minGrace), maxGrace)
	a := Alarm{
		BackupLate: backupAge > every+grace,
		TestLate:   testError != "" || testAge > TestEvery(s)+testGrace,
	}
	switch {
	case !a.BackupLate && s.GetBackedUpAt() == nil && backupAge > firstGrace:
		a.BackupLate = true
		a.Message = fmt.Sprintf("the first backup has not succeeded within %s%s", amount.Span(backupAge), backupError)
	case a.BackupLate:
		a.Message = fmt.Sprintf("no backup for %s (due every %s)%s",
			amount.Span(backupAge), amount.Span(every), backupError)
	case testError != "":
		failedAgo := now.Sub(s.GetTestFailure().GetAt().AsTime())
		a.Message = fmt.Sprintf("the restore test failed %s ago%s", amount.Span(failedAgo), testError)
	case a.TestLate:
		a.Message = fmt.Sprintf("no restore test for %s (due every %s)", amount.Span(testAge), amount.Span(TestEvery(s)))
	}
	return a
}

func latest(a, b *timestamppb.Timestamp) time.Time {
	if a.AsTime().After(b.AsTime()) {
		return a.AsTime()
	}
	return b.AsTime()
}

// unresolved returns ": " and the error of a failure that no success has followed, or "".
func unresolved(f *backuppb.Failure, succeeded *timestamppb.Timestamp) string {
	if f == nil || f.GetAt().AsTime().Before(succeeded.AsTime()) {
		return ""
	}
	return ": " + f.GetError()
}
