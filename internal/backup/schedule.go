package backup

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/errs"
	"waypoint/internal/amount"
)

const (
	// DefaultEvery is the time between the backups of a workspace, and between manifests.
	DefaultEvery = time.Hour
	// EveryWithoutData is that time for a workspace that only has apps.
	EveryWithoutData = day
	// DefaultMinKeep is how long backups in a bucket are kept at least, whatever project files say.
	DefaultMinKeep = week
	// DefaultTestEvery is the time between restore tests. The first test follows the first backup.
	DefaultTestEvery = week
	// A test downloads all data. From largeBytes on, it runs less than once a month, which is what some stores allow.
	largeBytes     = 10 << 30
	largeTestEvery = 5 * week

	minEvery, maxEvery         = 5 * time.Minute, day
	minMinKeep, maxMinKeep     = day, 366 * day
	minTestEvery, maxTestEvery = day, 366 * day
)

// Every returns the time between the backups of a workspace with data. The settings are nil without a bucket.
func Every(bucket *bucketpb.Settings) time.Duration {
	if every := bucket.GetSchedule().GetEvery(); every != nil {
		return every.AsDuration()
	}
	return DefaultEvery
}

// MinKeep returns how long backups in a bucket are kept at least.
func MinKeep(bucket *bucketpb.Settings) time.Duration {
	if keep := bucket.GetSchedule().GetMinKeep(); keep != nil {
		return keep.AsDuration()
	}
	return DefaultMinKeep
}

// TestEvery returns the time between the restore tests of some backups.
func TestEvery(s *backuppb.Status) time.Duration {
	return cmp.Or(s.GetTestEvery().AsDuration(), DefaultTestEvery)
}

// TestInterval returns the value of backuppb.Status.test_every for data of a size in a bucket. The state machine decides
// by it.
func TestInterval(bucket *bucketpb.Settings, bytes uint64) *durationpb.Duration {
	switch chosen := bucket.GetSchedule().GetTestEvery(); {
	case chosen.AsDuration() > 0:
		return chosen
	case bytes >= largeBytes:
		return durationpb.New(largeTestEvery)
	}
	return nil
}

// Bytes returns the size of the volumes and databases in a saved checkpoint.
func Bytes(c *checkpointpb.Checkpoint) (sum uint64) {
	for _, v := range c.GetVolumes() {
		sum += v.GetBytes()
	}
	for _, db := range c.GetDatabases() {
		sum += db.GetBytes()
	}
	return sum
}

// CheckSchedule refuses values that are out of range.
func CheckSchedule(s *bucketpb.Schedule) error {
	bucket := &bucketpb.Settings{Schedule: s}
	if every := Every(bucket); every < minEvery || every > maxEvery {
		return errs.New(errs.Invalid, "the time between backups must be from %s to %s",
			amount.Span(minEvery), amount.Span(maxEvery))
	}
	if keep := MinKeep(bucket); keep < minMinKeep || keep > maxMinKeep {
		return errs.New(errs.Invalid, "the time for which backups are kept at least must be from %s to %s",
			amount.Span(minMinKeep), amount.Span(maxMinKeep))
	}
	if every := s.GetTestEvery().AsDuration(); every != 0 && (every < minTestEvery || every > maxTestEvery) {
		return errs.New(errs.Invalid, "the time between restore tests must be from %s to %s",
			amount.Span(minTestEvery), amount.Span(maxTestEvery))
	}
	return nil
}
