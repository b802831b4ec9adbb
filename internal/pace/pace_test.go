package pace

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestTicksKeepTheirRateUntilTheContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 35*time.Second)
		defer cancel()
		began := time.Now()
		var got []float64
		for now := range Ticks(ctx, 10*time.Second) {
			got = append(got, now.Sub(began).Seconds())
			<-time.After(time.Second) // the work
		}
		if want := []float64{10, 20, 30}; !slices.Equal(got, want) {
			t.Errorf("the ticks came after %v seconds, want %v", got, want)
		}
	})
}

func TestBeatsFallOnMultiplesOfTheirInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		midnight := time.Now()
		<-time.After(3 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
		defer cancel()
		var got []float64
		for range Beats(ctx, 10*time.Second) {
			got = append(got, time.Since(midnight).Seconds())
			<-time.After(time.Second) // the work
		}
		if want := []float64{3, 10, 20}; !slices.Equal(got, want) {
			t.Errorf("the beats came after %v seconds, want %v", got, want)
		}
	})
}

func TestAttemptsBeginAtOnceAndPauseAfterTheWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
		defer cancel()
		began := time.Now()
		var got []float64
		for range Attempts(ctx, 10*time.Second) {
			got = append(got, time.Since(began).Seconds())
			<-time.After(time.Second) // the work
		}
		if want := []float64{0, 11, 22}; !slices.Equal(got, want) {
			t.Errorf("the attempts came after %v seconds, want %v", got, want)
		}
		if got := slices.Collect(Attempts(ctx, time.Second)); !slices.Equal(got, []int{0}) {
			t.Errorf("an ended context got the attempts %v, want only the first", got)
		}
	})
}

func TestBackoffGrowsToTheLongestPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pause time.Duration
		last := time.Now()
		for n := range Backoff(t.Context(), time.Second, time.Minute) {
			pause = time.Since(last)
			last = time.Now()
			if n == 1 && pause > time.Second {
				t.Errorf("the first pause took %s", pause)
			}
			if n == 10 {
				break
			}
		}
		if pause < time.Minute/2 || pause > time.Minute {
			t.Errorf("the last pause took %s", pause)
		}
	})
}
