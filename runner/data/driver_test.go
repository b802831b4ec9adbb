package data_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"waypoint/runner/data"
)

// toySwap has its data in memory. Its steps are those of a cut.
type toySwap struct {
	cut         *cut
	name        string
	data, spare string
}

func (s *toySwap) take(ctx context.Context, step string, effect func()) error {
	return s.cut.take(step+" "+s.name, true, func() error {
		if ctx.Err() == nil {
			effect()
		}
		return ctx.Err()
	})
}

func (s *toySwap) Fetch(ctx context.Context) (string, error) {
	return "", s.take(ctx, "fetch", func() { s.spare = wanted })
}

func (s *toySwap) Install(ctx context.Context) (string, error) {
	return "", s.take(ctx, "install", func() { s.data = s.spare })
}

func (s *toySwap) Discard(ctx context.Context) error {
	return s.take(ctx, "discard", func() { s.spare = "" })
}

// toyDriver returns a driver for two swaps that take turns, and two that do not.
func toyDriver(c *cut) (driver data.Driver, swaps []*toySwap) {
	for i, name := range []string{"a", "b", "c", "d"} {
		swaps = append(swaps, &toySwap{cut: c, name: name, data: present})
		driver.Items = append(driver.Items, data.Item{Swap: swaps[i], Title: name, Concurrent: i >= 2})
	}
	return driver, swaps
}

func TestTheDriverInstallsOnlyWhatIsWhollyFetchedAndAlwaysDiscards(t *testing.T) {
	for _, verb := range []string{"fetch", "install", "discard"} {
		for _, name := range []string{"a", "b", "c", "d"} {
			for _, how := range []failure{before, after} {
				t.Run(fmt.Sprint(verb, " ", name, " ", how), func(t *testing.T) {
					c := &cut{}
					c.arm(step{verb + " " + name, 1}, how)
					driver, swaps := toyDriver(c)
					if err := driver.Run(t.Context(), data.Unframed); !errors.Is(err, errCut) {
						t.Errorf("got %v", err)
					}
					for _, s := range swaps {
						isUndiscarded := verb == "discard" && how == before && s.name == name
						if verb == "fetch" && s.data != present || s.data == "" || s.spare != "" && !isUndiscarded {
							t.Errorf("%s has %q, and the spare %q", s.name, s.data, s.spare)
						}
					}
				})
			}
		}
	}
}

func TestTheDriverDiscardsInACanceledJob(t *testing.T) {
	driver, swaps := toyDriver(&cut{})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err := driver.Run(ctx, func(ctx context.Context, install func(context.Context) error) error {
		cancel()
		return install(ctx)
	})
	isTouched := func(s *toySwap) bool { return s.data != present || s.spare != "" }
	if !errors.Is(err, context.Canceled) || slices.ContainsFunc(swaps, isTouched) {
		t.Errorf("got %v, and %+v", err, swaps[0])
	}
}

func TestOnlyADriverThatKeepsGoingTriesTheNextDatabase(t *testing.T) {
	for _, keepsGoing := range []bool{false, true} {
		c := &cut{}
		c.arm(step{"fetch a", 1}, before)
		driver, _ := toyDriver(c)
		driver.KeepsGoing = keepsGoing
		err := driver.Run(t.Context(), data.Unframed)
		if !errors.Is(err, errCut) || slices.Contains(c.steps(), step{"fetch b", 1}) != keepsGoing {
			t.Errorf("with %t: got %v after %v", keepsGoing, err, c.steps())
		}
	}
}
