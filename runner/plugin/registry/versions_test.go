package registry

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestNewerVersionsOfUsualTags(t *testing.T) {
	tags := strings.Fields(`latest 9 10 20240329 1.9 1.10 1.10.1 1.11-alpine 1.12-rc1 2.0 2.1rc1 v3.0 24.04 24.10
		php8.3-fpm 99999999999999999999999`)
	for tag, want := range map[string]string{
		"9": "10", "10": "", "1.9": "1.10 24.10", "1.9-alpine": "1.11-alpine", "1.10.0": "1.10.1", "v1.0": "v3.0",
		"24.04": "24.10", "php8.2-fpm": "php8.3-fpm", "20230101": "20240329",
	} {
		v, _ := parseVersion(tag)
		if got := strings.Join(v.newer(tags), " "); got != want {
			t.Errorf("after %s come %q, want %q", tag, got, want)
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
		if got := v.newer(tags); !slices.Equal(got, want) {
			t.Fatalf("after %s come %v, want %v, among %v", current.tag, got, want, tags)
		}
	}
}
