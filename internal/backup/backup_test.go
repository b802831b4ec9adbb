package backup_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/backuppb"
	"waypoint/internal/backup"
)

const day = 24 * time.Hour

func TestCheckRaisesAlarms(t *testing.T) {
	now := time.Date(2026, 1, 30, 12, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(now.Add(-d)) }
	failed := func(d time.Duration) *backuppb.Failure { return &backuppb.Failure{At: ago(d), Error: "refused"} }
	for name, c := range map[string]struct {
		status *backuppb.Status
		want   backup.Alarm
	}{
		"off":             {},
		"just turned on":  {status: &backuppb.Status{Since: ago(time.Minute)}},
		"turned on again": {status: &backuppb.Status{Since: ago(time.Minute), BackedUpAt: ago(20 * day), TestedAt: ago(20 * day)}},
		"one failure":     {status: &backuppb.Status{Since: ago(day), BackedUpAt: ago(80 * time.Minute), BackupFailure: failed(time.Minute)}},
		"never": {&backuppb.Status{Since: ago(2 * time.Hour)},
			backup.Alarm{BackupLate: true, Message: "no backup for 2h (due every 1h)"}},
		"the first one hangs": {&backuppb.Status{Since: ago(16 * time.Minute)},
			backup.Alarm{BackupLate: true, Message: "the first backup has not succeeded within 16m"}},
		"the first one fails": {&backuppb.Status{Since: ago(16 * time.Minute), BackupFailure: failed(time.Minute)},
			backup.Alarm{BackupLate: true, Message: "the first backup has not succeeded within 16m: refused"}},
		"failing": {&backuppb.Status{Since: ago(day), BackedUpAt: ago(91 * time.Minute), BackupFailure: failed(time.Minute)},
			backup.Alarm{BackupLate: true, Message: "no backup for 1h31m (due every 1h): refused"}},
		"silent after an old failure": {&backuppb.Status{Since: ago(20 * day), BackedUpAt: ago(9 * day), BackupFailure: failed(10 * day)},
			backup.Alarm{BackupLate: true, TestLate: true, Message: "no backup for 9d (due every 1h)"}},
		"test failed": {&backuppb.Status{Since: ago(day), BackedUpAt: ago(0), TestFailure: failed(time.Minute)},
			backup.Alarm{TestLate: true, Message: "the restore test failed 1m ago: refused"}},
		"test passed since": {status: &backuppb.Status{Since: ago(day), BackedUpAt: ago(0), TestedAt: ago(0), TestFailure: failed(time.Minute)}},
		"test overdue": {&backuppb.Status{Since: ago(20 * day), BackedUpAt: ago(0), TestedAt: ago(8*day + time.Hour)},
			backup.Alarm{TestLate: true, Message: "no restore test for 8d1h (due every 7d)"}},
	} {
		if got := backup.Check(c.status, time.Hour, now); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
