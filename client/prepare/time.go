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
// means its latest occurrence that is not in the future, and a date or "yesterday" means the last second of that day.
func parseAt(text string, now time.Time) (time.Time, precision, error) {
	if ago, err := amount.ParseDuration(strings.TrimSuffix(text, " ago")); err == nil {
		if ago < 0 {
			return time.Time{}, toSecond, errs.New(errs.Invalid, "%s is in the future", text)
		}
		return now.Add(-ago), toSecond, nil
	}
	bare, zone := cutZone(text, now)
	now = now.In(zone)
	today := now.Format(time.DateOnly)
	// The calendar is counted in UTC, where each day has 24 hours.
	yesterday := time.Date(now.Year(), now.Month(), now.Day()-1, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
	if clock, ok := strings.CutPrefix(strings.ToLower(bare), "yesterday"); ok {
		bare = yesterday + clock
	}
	if t, unit, ok := parseLocal(today+" "+bare, now); ok {
		if t.After(now) {
			t, unit, _ = parseLocal(yesterday+" "+bare, now)
		}
		return t, unit, nil
	}
	if day, err := time.Parse(time.DateOnly, bare); err == nil {
		t, _ := localMoment(day.Add(24*time.Hour-time.Second), now)
		return t, toDay, nil
	}
	bare = strings.Replace(bare, "T", " ", 1)
	if t, unit, ok := parseLocal(bare, now); ok {
		return t, unit, nil
	}
	for _, layout := range []string{time.DateTime + "Z07:00", time.DateTime + "Z07"} {
		if t, err := time.ParseInLocation(layout, bare, now.Location()); err == nil {
			return t, toSecond, nil
		}
	}
	return time.Time{}, toSecond, errs.New(errs.Invalid, `%q is not a time like "10:30", "yesterday", "yesterday 18:00", `+
		`"2026-03-01", "2026-03-01 10:30:15", "2026-03-01T10:30:15Z" or "15m"`, text)
}

// cutZone removes the zone that TimeLayout prints from the end of a text. Abbreviations are ambiguous, so it knows only UTC
// and those that the zone of now has had within a year. Without one of them, it returns the text and the zone of now.
func cutZone(text string, now time.Time) (string, *time.Location) {
	if bare, ok := strings.CutSuffix(text, " UTC"); ok {
		return bare, time.UTC
	}
	for weeks := range 53 {
		name, offset := now.AddDate(0, 0, -7*weeks).Zone()
		if bare, ok := strings.CutSuffix(text, " "+name); ok && name != "" {
			return bare, time.FixedZone(name, offset)
		}
	}
	return text, now.Location()
}

// parseLocal reads a date with a time of day, in the zone of now.
func parseLocal(text string, now time.Time) (time.Time, precision, bool) {
	for layout, unit := range map[string]precision{"2006-01-02 15:04": toMinute, time.DateTime: toSecond} {
		reading, err := time.Parse(layout, text)
		if err != nil {
			continue
		}
		t, wasSkipped := localMoment(reading, now)
		if wasSkipped {
			unit = toSecond
		}
		return t, unit, true
	}
	return time.Time{}, toSecond, false
}

// localMoment returns when the clocks in the zone of now show a reading, which is given as a time in UTC. If daylight
// saving time repeats the reading, that is its latest occurrence up to now. If it skips the reading, that is the last
// second before the gap, so that nothing later is restored. Package time leaves both cases open.
func localMoment(reading, now time.Time) (t time.Time, wasSkipped bool) {
	withOffsetOf := func(other time.Time) (time.Time, bool) {
		_, offset := other.In(now.Location()).Zone()
		moment := reading.Add(-time.Duration(offset) * time.Second).In(now.Location())
		_, actual := moment.Zone()
		return moment, actual == offset
	}
	before, existsBefore := withOffsetOf(reading.Add(-24 * time.Hour))
	after, existsAfter := withOffsetOf(reading.Add(24 * time.Hour))
	switch {
	case existsBefore && (!existsAfter || after.After(now)):
		return before, false
	case existsAfter:
		return after, false
	}
	change, _ := before.ZoneBounds()
	return change.Add(-time.Second), true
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

// ValueTime returns the moment to which variables go back. A time with seconds includes its whole second, because lists show
// the start of a value without its fraction.
func ValueTime(text string, now time.Time) (time.Time, error) {
	t, err := RestoreTime(text, now)
	if err != nil || t.IsZero() { // Today's date means the present.
		return now, err
	}

	_, unit, _ := parseAt(text, now) // It has just been read.
	_, durationErr := amount.ParseDuration(strings.TrimSuffix(text, " ago"))
	if unit == toSecond && durationErr != nil && t.Nanosecond() == 0 {
		t = t.Add(time.Second - time.Nanosecond)
	}
	return t, nil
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

// JournalTime returns the time that a user has typed if BackupTime goes beyond it, or else nil. The journal's points in
// the rest of that minute may have the very damage from which the user wants to go back.
func JournalTime(text string, now time.Time) *timestamppb.Timestamp {
	t, unit, err := parseAt(text, now)
	if err != nil || unit != toMinute {
		return nil
	}
	return timestamppb.New(t)
}
