package backup

import (
	"time"

	"waypoint/api/bucketpb"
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

	minEvery, maxEvery     = 5 * time.Minute, day
	minMinKeep, maxMinKeep = day, 366 * day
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
	return nil
}
