package registry

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestUpgradesKeepTheVariant(t *testing.T) {
	for _, c := range []struct{ tag, tags, patch, minor string }{
		{"1.2.3", "1.2.2 1.2.4 1.2.10 1.3.0 1.4 2.0.0 1.2.11-rc1 v1.2.12", "1.2.10 1.2.4", "1.3.0 1.2.10 1.2.4"},
		{"1.2", "1.2.5 1.3 2.0", "", "1.3"},
		{"16", "16.4 17", "", ""},
		{"0.7.0-pg16", "0.7.0-pg17 0.7.1-pg16 0.7.2-pg17", "0.7.1-pg16", "0.7.1-pg16"},
		{"4.0.9-ls99", "4.0.9-ls100 4.0.9-ls101 4.1.0-ls120 5.0.0-ls130", "4.0.9-ls101", "4.1.0-ls120 4.0.9-ls101"},
		{"2025.3.1-9f8e7d6", "2025.3.2-1234567 2025.4.0-0a1b2c3 2026.1.0-0a1b2c4", "2025.3.2-1234567", "2025.4.0-0a1b2c3 2025.3.2-1234567"},
		{"2.0.0-rc2", "2.0.0 2.0.0-rc3 2.0.1-rc2", "", ""},
	} {
		current, _ := parseVersion(c.tag)
		for sameNumbers, want := range map[int]string{1: c.minor, 2: c.patch} {
			var got []string
			for _, v := range current.upgrades(strings.Fields(c.tags), sameNumbers) {
				got = append(got, v.tag)
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s with %d same numbers gets %q, want %q", c.tag, sameNumbers, got, want)
			}
		}
	}
}

func TestUpgradesAreHigherAndNeverLeaveTheirLine(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 5))
	draw := func() string {
		return fmt.Sprintf("%d.%d.%d%s", 1+random.IntN(2), random.IntN(3), random.IntN(12), []string{"", "-alpine", "-rc1"}[random.IntN(3)])
	}
	found := 0
	for range 300 {
		current, _ := parseVersion(draw())
		tags := make([]string, 60)
		for i := range tags {
			tags[i] = draw()
		}
		same := 1 + random.IntN(2)
		for _, v := range current.upgrades(tags, same) {
			found++
			isHigher := slices.Compare(v.numbers, current.numbers) > 0
			if !isHigher || v.suffix != current.suffix || !slices.Equal(v.numbers[:same], current.numbers[:same]) {
				t.Fatalf("%s with %d same numbers gets %s", current.tag, same, v.tag)
			}
		}
	}
	if found == 0 {
		t.Error("no tag has an upgrade")
	}
}

func TestOfficialImagesHaveNoCommonPublisher(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"postgres:17.2", "node:17.2"}:                            false,
		{"postgres:17.2", "docker.io/library/postgres:17.2-slim"}: true,
		{"ghcr.io/shop/web:v1.2", "ghcr.io/shop/worker:1.2"}:      true,
		{"ghcr.io/shop/web:1.2", "quay.io/shop/web:1.2"}:          false,
	} {
		if got := fmt.Sprint(VersionOf(pair[0])) == fmt.Sprint(VersionOf(pair[1])); got != want {
			t.Errorf("%v share a version: %t", pair, got)
		}
	}
}
