// Package cron finds the times of a crontab expression in a time zone. A library reads the expression and finds
// times on a wall clock; this package maps them to instants, also where the wall clock jumps. It must not know what
// runs at those times.
package cron

import (
	"errors"
	"fmt"
	"strings"
	"time"
	_ "time/tzdata" // for machines that have no time zone database

	crontab "github.com/netresearch/go-cron"
)

const (
	maxLength   = 256 // bytes of an expression
	searchYears = 41  // a February 29 that is a Sunday can be 40 years away
)

// Times are the times at which an expression is due in a zone.
type Times struct {
	wall  *crontab.SpecSchedule // in UTC, which never jumps
	zone  *time.Location
	fixed bool // the expression names times of the day, not an interval
}

// Zone returns a zone of the IANA database.
func Zone(name string) (*time.Location, error) {
	zone, err := time.LoadLocation(name)
	// These names stand for the zone of one machine, or for files that only some machines have.
	local := name == "" || name == "Local" || name == "localtime" ||
		strings.HasPrefix(name, "posix") || strings.HasPrefix(name, "right/")
	if err != nil || local {
		return nil, fmt.Errorf("unknown time zone %q: use a name like \"Europe/Berlin\" or \"UTC\"", name)
	}
	return zone, nil
}

// Parse reads five fields as in crontab(5), or a name like "@daily". It refuses an expression without any time.
func Parse(expression, zoneName string) (*Times, error) {
	zone, err := Zone(zoneName)
	if err != nil {
		return nil, err
	}
	fields := strings.Fields(expression)
	isName := len(fields) == 1 && fields[0][0] == '@'
	switch {
	case len(expression) > maxLength:
		return nil, fmt.Errorf("it has more than %d bytes", maxLength)
	case strings.Contains(expression, "="):
		return nil, errors.New("the time zone is not part of the expression")
	case len(fields) != 5 && !isName:
		return nil, errors.New(
			`it must have five fields (minute, hour, day of month, month, day of week) as in "0 3 * * *", ` +
				`or be a name like "@daily"`)
	}
	const fiveFields = crontab.Minute | crontab.Hour | crontab.Dom | crontab.Month | crontab.Dow
	parser := crontab.MustNewParser(fiveFields | crontab.Descriptor | crontab.Extended)
	parsed, err := parser.WithMaxSearchYears(searchYears).Parse(strings.Join(fields, " "))
	if err != nil {
		return nil, err
	}
	wall, ok := parsed.(*crontab.SpecSchedule)
	if ok {
		wall.Location = time.UTC
		// In Vixie cron, both day fields must match if one of them begins with "*". The library follows this rule
		// for "*" but not for "*/2".
		wall.DowOrDom = len(fields) == 5 && fields[2][0] != '*' && fields[4][0] != '*'
	}
	if !ok || wall.Minute == 0 || wall.Hour == 0 || wall.Next(time.Unix(0, 0)).IsZero() {
		return nil, errors.New("there is no such time")
	}
	interval := fields[0] == "@hourly" || len(fields) == 5 && (fields[0][0] == '*' || fields[1][0] == '*')
	return &Times{wall: wall, zone: zone, fixed: !interval}, nil
}

// Next returns the first time after another, or the zero time if there is none.
//
// Where the clock jumps, Next does what Vixie cron does. An expression whose minute or hour begins with "*" follows
// the clock. For other expressions, a time that the clock skips is due at the moment of the jump, and a time that
// the clock repeats is due only the first time.
func (t *Times) Next(after time.Time) time.Time {
	limit := after.AddDate(searchYears, 0, 0)
	// These are the start and the result of the last search on the wall clock.
	var searchedFrom, wall time.Time
	// Each iteration searches one period in which the zone's offset from UTC does not change.
	for within := after; within.Before(limit); {
		offset := t.offset(within)
		start, end := within.In(t.zone).ZoneBounds()
		if !end.IsZero() && !end.After(within) { // as on the last day of a leap year
			end = within.Add(24 * time.Hour)
		}
		if t.fixed && !start.IsZero() {
			// If the clock was set back at the start of the period, the times that it repeats are not due again.
			repeated := t.offset(start.Add(-time.Second)) - offset
			if until := start.Add(repeated - time.Second); until.After(after) {
				after = until
			}
		}
		// A time that is years away is searched for once, and not again in each period.
		from := after.UTC().Add(offset)
		if from.Before(searchedFrom) || !from.Before(wall) {
			searchedFrom = from
			wall = t.wall.Next(from)
		}
		next := wall.Add(-offset)
		switch {
		case wall.IsZero():
			return time.Time{}
		case end.IsZero() || next.Before(end):
			return next
		case t.fixed && wall.Before(end.Add(t.offset(end))):
			return end.UTC() // the clock skips the time
		}
		after = end.Add(-time.Second)
		within = end
	}
	return time.Time{}
}

func (t *Times) offset(at time.Time) time.Duration {
	_, seconds := at.In(t.zone).Zone()
	return time.Duration(seconds) * time.Second
}
