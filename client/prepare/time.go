package prepare

import (
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/errs"
	"waypoint/internal/amount"
)

// TimeLayout is how the time of a restore is shown.
const TimeLayout = time.DateTime + " MST"

// LocalTime formats a time in the time zone of now.
func LocalTime(t, now time.Time) string { return t.In(now.Location()).Format(TimeLayout) }

// precision is the smallest unit in a time that a user has typed.
type precision int

const (
	toSecond precision = iota // or to a fraction of a second
	toMinute
	toDay
)

// parseAt reads a time that a user has typed. A value without a time zone is in the zone of now. A time of day
// means its latest occurrence that is not in the future, and a date means the last second of that day.
func parseAt(text string, now time.Time) (time.Time, precision, error) {
	if ago, err := amount.ParseDuration(strings.TrimSuffix(text, " ago")); err == nil {
		if ago < 0 {
			return time.Time{}, toSecond, errs.New(errs.Invalid, "%s is in the future", text)
		}
		return now.Add(-ago), toSecond, nil
	}
	bare, inUTC := strings.CutSuffix(text, " UTC")
	if inUTC {
		now = now.UTC()
	}
	clockLayouts := map[string]precision{"15:04": toMinute, time.TimeOnly: toSecond}
	for layout, unit := range clockLayouts {
		clock, err := time.Parse(layout, strings.TrimLeft(bare, " "))
		if err != nil {
			continue
		}
		year, month, day := now.Date()
		hour, minute, second := clock.Clock()
		t := time.Date(year, month, day, hour, minute, second, clock.Nanosecond(), now.Location())
		if t.After(now) {
			t = t.AddDate(0, 0, -1)
		}
		return t, unit, nil
	}
	if day, err := time.Parse(time.DateOnly, bare); err == nil {
		return time.Date(day.Year(), day.Month(), day.Day(), 23, 59, 59, 0, now.Location()), toDay, nil
	}
	fullLayouts := map[string]precision{
		"2006-01-02 15:04":       toMinute,
		time.DateTime:            toSecond,
		time.DateTime + "Z07:00": toSecond,
		time.DateTime + "Z07":    toSecond,
	}
	for layout, unit := range fullLayouts {
		if t, err := time.ParseInLocation(layout, strings.Replace(bare, "T", " ", 1), now.Location()); err == nil {
			return t, unit, nil
		}
	}
	return time.Time{}, toSecond, errs.New(errs.Invalid,
		`%q is not a time like "10:30", "2026-03-01", "2026-03-01 10:30:15", "2026-03-01T10:30:15Z" or "15m"`,
		text)
}

// RestoreTime returns the moment to which a database goes back. It returns the zero time, which means the newest
// state, if text is empty or is today's date.
func RestoreTime(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	t, unit, err := parseAt(text, now)
	switch {
	case err != nil || !t.After(now):
		return t, err
	case unit == toDay && t.Format(time.DateOnly) == now.In(t.Location()).Format(time.DateOnly):
		return time.Time{}, nil
	}
	return t, errs.New(errs.Invalid, "%s is in the future", t.Format(TimeLayout))
}

// BackupTime returns the latest time at which a volume's backup may have been made to be restored, or nil for no
// limit. A time without seconds includes its whole minute, because the backup that users know as "the one of 10:30"
// began a few seconds after 10:30:00.
func BackupTime(text string, now time.Time) (*timestamppb.Timestamp, error) {
	if text == "" {
		return nil, nil
	}
	t, unit, err := parseAt(text, now)
	if err != nil {
		return nil, err
	}
	if unit == toMinute {
		t = t.Add(time.Minute - time.Second)
	}
	return timestamppb.New(t), nil
}
