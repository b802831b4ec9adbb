package protocol

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/version"
)

// CheckStoredData checks that a server of build to can open a data directory or a snapshot
// that a server of build from has written. Every release opens the data of all earlier ones,
// down to the oldest that its build names; patches may differ in either direction. The error
// is of kind Conflict and names the release to run instead, or of kind Invalid if the builds
// do not say enough to decide.
func CheckStoredData(from, to *versionpb.Build) error {
	written, own, err := parseUpgrade(from, to)
	if err != nil || written == own {
		return err
	}
	oldest, err := parseRelease(cmp.Or(to.GetOldest(), to.GetPrevious()))
	if err != nil {
		return errs.New(errs.Invalid,
			"the build of release %s does not name the oldest release whose data it opens", to.GetRelease())
	}
	if written.compare(oldest) < 0 {
		return errs.New(errs.Conflict, "release %s opens the data of %s and later, not that of %s: run %s first",
			to.GetRelease(), oldest, from.GetRelease(), oldest)
	}
	return nil
}

// CheckServerStep checks that a server of build to can run beside a server of build from,
// as in a rolling upgrade: from must be the same release, with any patch, or the one just
// before it. The newer build says which release that is, since the older build cannot know. The
// errors are those of CheckStoredData.
func CheckServerStep(from, to *versionpb.Build) error {
	return checkStep(version.Releases(), from, to)
}

// CompareReleases returns a negative number if release a is older than b, 0 if only
// their patches differ, and else a positive number. A release that is not a semantic
// version counts as the oldest.
func CompareReleases(a, b string) int {
	x, _ := parseRelease(a)
	y, _ := parseRelease(b)
	return x.compare(y)
}

// parseUpgrade returns the releases of two builds, and refuses to go back to an older one.
func parseUpgrade(from, to *versionpb.Build) (older, newer release, err error) {
	older, err = parseRelease(from.GetRelease())
	if err != nil {
		return older, newer, err
	}
	newer, err = parseRelease(to.GetRelease())
	if err == nil && newer.compare(older) < 0 {
		err = errs.New(errs.Conflict,
			"release %s cannot use the state of the newer release %s: run %s or the release after it",
			to.GetRelease(), from.GetRelease(), older)
	}
	return older, newer, err
}

// checkStep uses the table only to name the releases to upgrade through.
func checkStep(table []version.ReleaseRow, from, to *versionpb.Build) error {
	running, own, err := parseUpgrade(from, to)
	if err != nil || running == own {
		return err
	}
	previous, err := parseRelease(to.GetPrevious())
	if err != nil {
		return errs.New(errs.Invalid, "the build of release %s does not name the release before it", to.GetRelease())
	}
	if running == previous {
		return nil
	}
	remedy := "run " + strings.Join(between(table, running, previous), ", then ") + " first"
	if CheckStoredData(from, to) == nil {
		remedy += ", or stop all servers and upgrade them together"
	}
	return errs.New(errs.Conflict, "release %s runs only beside the release just before it, %s, not beside %s: %s",
		to.GetRelease(), previous, from.GetRelease(), remedy)
}

// between returns the releases after from up to previous, as far as the table knows
// them.
func between(table []version.ReleaseRow, from, previous release) []string {
	var names []string
	for _, row := range table {
		r, err := parseRelease(row.Name)
		if err == nil && r.compare(from) > 0 && r.compare(previous) < 0 {
			names = append(names, row.Name)
		}
	}
	return append(names, previous.String())
}

// release is the part of a semantic version that the step rule looks at.
type release struct{ major, minor uint64 }

func (r release) String() string { return fmt.Sprintf("%d.%d", r.major, r.minor) }

func (r release) compare(o release) int {
	return cmp.Or(cmp.Compare(r.major, o.major), cmp.Compare(r.minor, o.minor))
}

// parseRelease reads "0.4", "0.4.1", "v0.4.1-dev" and their like.
func parseRelease(s string) (release, error) {
	text, _, _ := strings.Cut(strings.TrimPrefix(s, "v"), "-")
	text, _, _ = strings.Cut(text, "+")
	fields := strings.Split(text, ".")
	if len(fields) < 2 || len(fields) > 3 {
		return release{}, errs.New(errs.Invalid, "release %q is not a semantic version", s)
	}
	var numbers [3]uint64
	for i, field := range fields {
		n, err := strconv.ParseUint(field, 10, 31)
		if err != nil {
			return release{}, errs.New(errs.Invalid, "release %q is not a semantic version", s)
		}
		numbers[i] = n
	}
	return release{numbers[0], numbers[1]}, nil
}
