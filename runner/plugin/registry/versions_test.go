package registry

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/errs"
)

// newerAmong searches tags whose images have the years in a map, or else 2025. The year -1 stands for a deleted image.
func newerAmong(tag string, tags []string, years map[string]int) ([]string, error) {
	current, _ := parseVersion(tag)
	search := versionSearch{current: current, created: func(tag string) (time.Time, error) {
		if years[tag] < 0 {
			return time.Time{}, errs.New(errs.NotFound, "deleted")
		}
		return time.Date(cmp.Or(years[tag], 2025), 1, 1, 0, 0, 0, 0, time.UTC), nil
	}}
	return search.among(tags)
}

func TestNewerVersionsOfUsualTags(t *testing.T) {
	const mixed = `latest 9 10 20240329 1.9 1.10 1.10.1 1.11-alpine 1.12-rc1 2.0 2.1rc1 v3.0 24.04 24.10 php8.3-fpm
		99999999999999999999999`
	for _, c := range []struct{ tag, tags, want string }{
		{"9", mixed, "10"},
		{"10", "9 10 10.4 10-alpine 11-rc1 20240329", ""},
		{"1.9", mixed, "1.10 24.10"},
		{"1.9-alpine", mixed, "1.11-alpine"},
		{"1.10.0", mixed, "1.10.1"},
		{"v1.0", mixed, "v3.0"},
		{"24.04", mixed, "24.10"},
		{"php8.2-fpm", mixed, "php8.3-fpm"},
		{"20230101", mixed, "20240329"},
		// The suffix has numbers.
		{"RELEASE.2022-11-30T01-02-03Z", "RELEASE.2024-02-01T00-00-00Z RELEASE.2024-10-01T00-00-00Z.fips", "RELEASE.2024-02-01T00-00-00Z"},
		{"2024-01", "2024-01 2025-01 2025-06", "2025-06"},
		{"4.0.9-ls99", "4.0.9-ls98 4.0.9-ls100 4.0.9", "4.0.9-ls100"},
		{"4.0.9-ls99", "4.0.9-ls100 4.1.0-ls120 4.1.0-ls121", "4.1.0-ls121"},
		{"0.7-pg16", "0.7-pg17 0.8-pg16 0.8-pg17", "0.8-pg16"},
		{"1.26-alpine3.19", "1.26-alpine3.19 1.28-alpine3.22 1.28-perl", "1.28-alpine3.22"},
		// The tag has a hash.
		{"2025.3.1-9f8e7d6", "2025.3.1-9f8e7d6 2025.4.2-0a1b2c3", "2025.4.2-0a1b2c3"},
		{"2025.3.1-9f8e7d6", "2025.3.1-1234567 2025.4.2-7654321", "2025.4.2-7654321"},
		{"9f8e7d6c-ls7", "0a1b2c3d-ls8 ffe1b2c3-ls6", "0a1b2c3d-ls8"},
		// The form has changed.
		{"13-buster", "13 13.9 17 17-trixie", "17"},
		{"v1.4", "1.4 1.4.7 1.5.0 57", "1.5.0"},
		{"2.0.0-rc2", "2 2.0 2.0.0-rc1 2.0.0", "2.0.0"},
		{"2.0.0", "2 2.0 2.0.0-alpine 2.1.0-beta1", ""},
	} {
		got, err := newerAmong(c.tag, strings.Fields(c.tags), nil)
		if err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("after %s come %q and %v, want %q", c.tag, got, err, c.want)
		}
	}
}

func TestHigherTagsWithOldImagesAreNoNewerVersions(t *testing.T) {
	tags := strings.Fields("4.2.0 4.3.0 4.99.0 5.0.0 14.3.8 14.3.9 20.04.1")
	for want, years := range map[string]map[string]int{
		"4.3.0 5.0.0":    {"4.99.0": 2019, "14.3.9": 2021, "20.04.1": 2020},
		"4.99.0 14.3.8":  {"14.3.9": -1, "20.04.1": -1},
		"4.99.0 20.04.1": {"4.99.0": 1970, "20.04.1": 1980},
		"":               {"4.2.0": 2030},
	} {
		got, err := newerAmong("4.2.0", tags, years)
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("with %v: got %q and %v, want %q", years, got, err, want)
		}
	}
	for major := range 2 * maxDates {
		tags = append(tags, fmt.Sprintf("%d.0.0", 30+major))
	}
	if got, err := newerAmong("4.2.0", tags, map[string]int{"4.2.0": 2030}); !errs.Is(err, errs.Exhausted) {
		t.Errorf("with too many old tags: got %q and %v", got, err)
	}
}

func TestTagsOfCommitsAreRecognized(t *testing.T) {
	for tag, want := range map[string]bool{
		"sha-1a2b3c4": true, "1a2b3c4d": true, "main-9f8e7d6": true, "latest": false, "20250101": false, "1.2-9f8e7d6": false,
	} {
		if got := NamesOnlyCommit("example.com:5000/web:" + tag); got != want {
			t.Errorf("%s: got %t", tag, got)
		}
	}
}

func TestNewerVersionsAreTheHighestOfTheSameForm(t *testing.T) {
	random := rand.New(rand.NewPCG(7, 11))
	type sample struct {
		tag, form   string
		major, rank int
	}
	draw := func() sample {
		prefix, suffix := []string{"", "v"}[random.IntN(2)], []string{"", "-alpine", "-alpine3.20", "rc1"}[random.IntN(4)]
		major, more := 8+random.IntN(4), random.IntN(3)
		s := sample{tag: fmt.Sprint(prefix, major), form: fmt.Sprint(prefix, more, suffix), major: major, rank: major}
		for range more {
			number := random.IntN(13)
			s.tag += fmt.Sprint(".", number)
			s.rank = s.rank*100 + number
		}
		s.tag += suffix
		return s
	}
	for range 500 {
		current := draw()
		var tags, want []string
		var newer []sample
		for range random.IntN(150) {
			s := draw()
			tags = append(tags, s.tag)
			if s.form == current.form && s.rank > current.rank {
				newer = append(newer, s)
			}
		}
		slices.SortFunc(newer, func(a, b sample) int { return a.rank - b.rank })
		for i, s := range newer {
			if i == len(newer)-1 || (s.major == current.major && newer[i+1].major != s.major) {
				want = append(want, s.tag)
			}
		}
		v, _ := parseVersion(current.tag)
		search := versionSearch{current: v, known: tags}
		if got, _ := search.choose(v.successors(tags, version.follows)); !slices.Equal(got, want) {
			t.Fatalf("after %s come %v, want %v, among %v", current.tag, got, want, tags)
		}
	}
}
