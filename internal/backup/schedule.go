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
	// DefaultJournalEvery is the time between the entries of a journal.
	DefaultJournalEvery = 10 * time.Second
	// DefaultJournalKeep is how long those entries stay.
	DefaultJournalKeep = 2 * day
	// SearchLimit is how long a client waits while a server checks the entries of a journal before a restore. It is only a
	// last resort, because the server gives up on a download that stalls.
	SearchLimit = 12 * time.Hour

	// A test downloads all data. From largeBytes on, it runs less than once a month, which is what some stores allow.
	largeBytes     = 10 << 30
	largeTestEvery = 5 * week

	minEvery, maxEvery         = 5 * time.Minute, day
	minMinKeep, maxMinKeep     = day, 366 * day
	minTestEvery, maxTestEvery = day, 366 * day

	minJournalEvery, maxJournalEvery = time.Second, 10 * time.Minute
	minJournalKeep, maxJournalKeep   = time.Hour, 2 * week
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

// JournalEvery returns the time between the entries of a journal, or 0 if the journals are switched off.
func JournalEvery(bucket *bucketpb.Settings) time.Duration {
	if every := bucket.GetSchedule().GetJournalEvery(); every != nil {
		return every.AsDuration()
	}
	return DefaultJournalEvery
}

// JournalKeep returns how long the entries of a journal are kept.
func JournalKeep(bucket *bucketpb.Settings) time.Duration {
	if keep := bucket.GetSchedule().GetJournalKeep(); keep != nil {
		return keep.AsDuration()
	}
	return DefaultJournalKeep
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
	if every := JournalEvery(bucket); every != 0 && (every < minJournalEvery || every > maxJournalEvery) {
		return errs.New(errs.Invalid, "the time between the points of the journal must be from %s to %s",
			amount.Span(minJournalEvery), amount.Span(maxJournalEvery))
	}
	if keep := JournalKeep(bucket); keep < minJournalKeep || keep > maxJournalKeep {
		return errs.New(errs.Invalid, "the time for which the journal is kept must be from %s to %s",
			amount.Span(minJournalKeep), amount.Span(maxJournalKeep))
	}
	return nil
}

// TimeFlag returns the value of -at that selects a backup or a point of the journal by its time.
func TimeFlag(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }
