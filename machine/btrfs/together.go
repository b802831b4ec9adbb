package btrfs

import (
	"slices"
	"sync/atomic"
	"time"

	"waypoint/internal/task"
)

// SnapshotTogether gives up after maxAttempts, or after the attempt that passes retryTime.
const (
	maxAttempts = 5
	retryTime   = time.Second
)

// Part is one volume in a call of SnapshotTogether.
type Part struct {
	Volume     *Volume
	Generation uint64
	// Since is the newest snapshot of the generation, or empty. Name is for the new one, if the files have changed.
	Since, Name string

	// IsTaken and Err are the result. Without either, Since has the present files.
	IsTaken bool
	Err     error

	hasChanged bool
	takenIn    uint64 // the transaction
}

// SnapshotTogether does what Snapshot does for those volumes of one store that have changed. It reports whether the
// newest snapshots of all parts without an error have the synced writes of one instant. The kernel has no call for
// that, so it can take several attempts. The snapshots of the last one stay in any case.
func SnapshotTogether(parts []*Part) (isOneInstant bool) {
	eachPart(parts, func(p *Part) { p.hasChanged = p.differsFrom(p.Since) })
	began := time.Now()
	for attempt := 1; !tryTogether(parts); attempt++ {
		if attempt >= maxAttempts || time.Since(began) > retryTime {
			return false
		}
		for _, p := range parts {
			p.hasChanged = p.hasChanged || attempt > 1 // Otherwise, yet another volume can spoil each attempt.
		}
	}
	return true
}

func tryTogether(parts []*Part) bool {
	changed := slices.DeleteFunc(slices.Clone(parts), func(p *Part) bool { return !p.hasChanged || p.Err != nil })
	if len(changed) == 0 {
		return true
	}
	eachPart(changed, func(p *Part) {
		if p.IsTaken {
			p.Err = p.Volume.Delete(p.Name)
		}
	})
	takeTogether(changed)
	var last uint64
	for _, p := range changed {
		last = max(last, p.takenIn)
	}
	// An earlier snapshot is as good as one of the last transaction if its volume has not changed since.
	var isTorn atomic.Bool
	eachPart(parts, func(p *Part) {
		newest := p.Since
		if p.IsTaken {
			newest = p.Name
		}
		if p.takenIn < last && p.differsFrom(newest) {
			p.hasChanged = true
			isTorn.Store(true)
		}
	})
	return !isTorn.Load()
}

// takeTogether takes the snapshots of one or more parts, in one transaction if the kernel lets it.
func takeTogether(parts []*Part) {
	store := parts[0].Volume.store
	defer store.watchdog.begin()()
	defer store.phases.enter(snapshotPhase)()
	defer store.cleaner.noteCommit()
	if len(parts) > 1 {
		// The first snapshot would close its transaction at once. While another commit is under way, all of them queue
		// up for the next transaction. They also report a failure of that commit.
		_ = startCommit(store.top)
	}
	eachPart(parts, (*Part).take)
}

func (p *Part) differsFrom(snapshot string) (differs bool) {
	if snapshot == "" {
		return true
	}
	differs, p.Err = p.Volume.Changed(p.Generation, snapshot)
	return differs && p.Err == nil
}

func (p *Part) take() {
	p.Err = p.Volume.snapshotAtOnce(p.Generation, p.Name)
	p.IsTaken = p.Err == nil
	if p.IsTaken {
		var taken subvolume
		taken, p.Err = withDir(p.Volume.SnapshotPath(p.Name), describe)
		p.takenIn = taken.createdIn
	}
}

// eachPart visits the parts that have no error, all at the same time.
func eachPart(parts []*Part, visit func(*Part)) {
	var visits task.WaitGroup
	for _, p := range parts {
		switch {
		case p.Err != nil:
		case len(parts) == 1:
			visit(p)
		default:
			visits.Go(func() { visit(p) })
		}
	}
	visits.Wait()
}
