package command

import (
	"strings"
	"time"

	"github.com/posener/complete"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/command/cli"
	"waypoint/internal/amount"
)

// restoreTimeLayout is how the time of a restore is shown.
const restoreTimeLayout = "2006-01-02 15:04:05 MST"

// atFlag adds -at, whose usage begins with what the command does with the `time`.
func atFlag(f *cli.Flags, p *string, usage string) {
	f.String(p, "at", "", complete.PredictAnything, usage+`: "10:30" (the last one), "2026-03-01 10:30:15" or "2026-03-01" (its end) `+
		`in this machine's time zone, RFC 3339, or "15m" ago; default: the newest`)
}

// precision is the smallest unit in a time that a user has typed.
type precision int

const (
	toSecond precision = iota // or less
	toMinute
	toDay
)

// parseAt reads the value of -at, in the zone of now unless it has one. A time of day is the last one until now, and a
// date is its last second.
func parseAt(text string, now time.Time) (time.Time, precision, error) {
	if ago, err := amount.ParseDuration(strings.TrimSuffix(text, " ago")); err == nil {
		if ago < 0 {
			return time.Time{}, toSecond, cli.Usagef("-at: %s is in the future", text)
		}
		return now.Add(-ago), toSecond, nil
	}
	bare, inUTC := strings.CutSuffix(text, " UTC")
	if inUTC {
		now = now.UTC()
	}
	for layout, unit := range map[string]precision{"15:04": toMinute, time.TimeOnly: toSecond} {
		clock, err := time.Parse(layout, strings.TrimLeft(bare, " "))
		if err != nil {
			continue
		}
		t := time.Date(now.Year(), now.Month(), now.Day(), clock.Hour(), clock.Minute(), clock.Second(), clock.Nanosecond(), now.Location())
		if t.After(now) {
			t = t.AddDate(0, 0, -1)
		}
		return t, unit, nil
	}
	if day, err := time.Parse(time.DateOnly, bare); err == nil {
		return time.Date(day.Year(), day.Month(), day.Day(), 23, 59, 59, 0, now.Location()), toDay, nil
	}
	for layout, unit := range map[string]precision{
		"2006-01-02 15:04": toMinute, time.DateTime: toSecond, time.DateTime + "Z07:00": toSecond, time.DateTime + "Z07": toSecond,
	} {
		if t, err := time.ParseInLocation(layout, strings.Replace(bare, "T", " ", 1), now.Location()); err == nil {
			return t, unit, nil
		}
	}
	return time.Time{}, toSecond, cli.Usagef(`-at: %q is not a time like "10:30", "2026-03-01", "2026-03-01 10:30:15", "2026-03-01T10:30:15Z" or "15m"`, text)
}

// parseRestoreTime returns the moment to which a database goes back. It is zero for the newest, as for today's date.
func parseRestoreTime(text string, now time.Time) (time.Time, error) {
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
	return t, cli.Usagef("-at: %s is in the future", t.Format(restoreTimeLayout))
}

// parseBackupTime returns the time until which the backups of a volume count, or nil for all. A time without seconds
// includes its whole minute, because the backup that users know as that of 10:30 began a little later.
func parseBackupTime(text string, now time.Time) (*timestamppb.Timestamp, error) {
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
