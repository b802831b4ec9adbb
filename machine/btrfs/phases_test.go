package btrfs

import (
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestPhasesNeverOverlap(t *testing.T) {
	var p phases
	var active [2]atomic.Int64
	var callers sync.WaitGroup
	for seed := range uint64(20) {
		callers.Go(func() {
			random := rand.New(rand.NewPCG(seed, 0))
			for range 200 {
				wanted := phase(random.IntN(2))
				leave := p.enter(wanted)
				active[wanted].Add(1)
				runtime.Gosched()
				if active[wanted.other()].Load() > 0 {
					t.Error("a snapshot and a deletion run together")
				}
				active[wanted].Add(-1)
				leave()
			}
		})
	}
	callers.Wait()
}

func TestAllWaitingCallsOfAPhaseBeginTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p phases
		var active [2]atomic.Int64
		end := make(chan struct{})
		call := func(wanted phase) {
			go func() {
				defer p.enter(wanted)()
				active[wanted].Add(1)
				defer active[wanted].Add(-1)
				<-end
			}()
			synctest.Wait()
		}
		endAll := func(snapshots, deletions int64) {
			t.Helper()
			if s, d := active[snapshotPhase].Load(), active[deletionPhase].Load(); s != snapshots || d != deletions {
				t.Errorf("%d snapshots and %d deletions run, want %d and %d", s, d, snapshots, deletions)
			}
			for range snapshots + deletions {
				end <- struct{}{}
			}
			synctest.Wait()
		}
		call(snapshotPhase)
		call(snapshotPhase)
		for range 3 {
			call(deletionPhase)
			call(snapshotPhase)
		}
		endAll(2, 0)
		endAll(0, 3)
		endAll(3, 0)
	})
}
