package btrfs

import (
	"errors"
	"fmt"
	"path/filepath"
	"syscall"

	"waypoint/internal/amount"
	"waypoint/internal/diskspace"
)

const (
	mib = 1 << 20
	gib = 1 << 30

	// smallestImage leaves btrfs enough room for its own records.
	smallestImage = 256 * mib
	// growStep is the unit in which an image grows.
	growStep = 64 * mib
	// rescueStep is what an image that is full grows by for its metadata, and maxRescue how far that may take it beyond
	// its limit. The step is so small that btrfs gives it to metadata at once, instead of counting on it for later.
	rescueStep = 32 * mib
	maxRescue  = 4 * rescueStep
	// warnPercent is the use from which a store is reported as filling up.
	warnPercent = 80
	// ampleRoom is the free room with which a store of any size keeps its snapshots.
	ampleRoom = 50 * gib
)

// Usage says how full a store is.
type Usage struct {
	// Used and Limit are bytes. Limit includes what the image may still grow by.
	Used, Limit uint64
	// Problem says what the operator should mend, and how. It is empty if all is well.
	Problem string
	// TornFile is the path of the last file in which a direct write has left wrong checksums, if there was one since the
	// store was opened. Store.Errors counts such blocks too.
	TornFile string
}

// IsTight reports whether the store is filling up.
func (u Usage) IsTight() bool { return u.Used >= u.Limit/100*warnPercent }

// Excess returns how many bytes the store should free by giving up automatic snapshots.
func (u Usage) Excess() uint64 {
	wantedFree := min(u.Limit/100*(100-warnPercent), ampleRoom)
	wantedFree = max(wantedFree, reserveOf(u.Limit)*5/4) // Snapshots go before a volume is refused writes.
	return u.Used - min(u.Used, u.Limit-wantedFree)
}

// CacheExcess is like Excess, for snapshots that are only a cache. These go before the store is reported as filling up.
func (u Usage) CacheExcess() uint64 {
	const margin = 5 // percent
	return max(u.Excess(), u.Used-min(u.Used, u.Limit/100*(warnPercent-margin)))
}

// Usage measures the store. It is cheap.
func (s *Store) Usage() Usage {
	inner, err := diskspace.Measure(s.cfg.Dir)
	if err != nil {
		return Usage{Problem: fmt.Sprintf("the volume storage in %s cannot be measured: %v", s.cfg.Dir, err)}
	}
	usage := Usage{Used: inner.Size - inner.Free, Limit: inner.Size, TornFile: s.torn.newestPath()}
	disk := s.cfg.Dir
	if s.image != nil {
		disk = filepath.Dir(s.cfg.File)
		host, err := diskspace.Measure(disk)
		if err == nil {
			usage.Limit = largestSize(inner.Size, s.cfg.Limit, host)
		}
	}
	s.mu.Lock()
	growError := s.growError
	s.mu.Unlock()
	switch {
	case isReadOnly(s.top):
		usage.Problem = fmt.Sprintf(`the volume storage in %s has become read-only: look for the cause with "journalctl -k", `+
			"and then reboot the machine", s.cfg.Dir)
	case growError != nil:
		usage.Problem = "the volume storage cannot grow: " + growError.Error()
	case usage.IsTight():
		usage.Problem = fmt.Sprintf("the volume storage is over %d%% full, and writes to its volumes fail when it is full: "+
			"delete files, or make room on the disk of %s", warnPercent, disk)
	case s.flushError != nil:
		usage.Problem = fmt.Sprintf("the volume storage in %s cannot get the mount option flushoncommit (%v), so a takeover "+
			"can empty files: mount it with that option, and restart waypoint-machine", s.cfg.Dir, s.flushError)
	}
	return usage
}

// largestSize returns the size that an image may reach. A limit of 0 is none.
func largestSize(size, limit uint64, host diskspace.Usage) uint64 {
	room := host.Free - min(host.Free, host.Reserve())
	largest := size + room/growStep*growStep
	if limit != 0 {
		largest = min(largest, limit)
	}
	return max(largest, size)
}

// mayRescue reports whether an image may grow by rescueStep. That can take up to half of the host's reserve.
func mayRescue(size, limit uint64, host diskspace.Usage) bool {
	withinLimit := limit == 0 || size+rescueStep <= limit+maxRescue
	return withinLimit && host.Free >= host.Reserve()/2+rescueStep
}

// withRoom makes a change that needs only metadata. If files have taken all room, the image grows a little for it.
// Otherwise a full store could take no snapshot, and the last one would keep deleted files forever.
func (s *Store) withRoom(change func() error) error {
	err := change()
	if !errors.Is(err, syscall.ENOSPC) || s.image == nil {
		return err
	}
	if rescueError := s.image.rescue(s.top); rescueError != nil {
		return fmt.Errorf("%w, and the volume storage cannot grow: %w", err, rescueError)
	}
	return change()
}

// makeRoomForMetadata does for another program what withRoom does, so that its next attempt can succeed.
func (s *Store) makeRoomForMetadata() {
	path := filepath.Join(s.cfg.volumes(), unfinishedName())
	if err := errors.Join(s.create(path), s.remove(path)); err != nil {
		s.cfg.Logger.Warn("the volume storage has no room for metadata", "error", err)
	}
}

// wantedSize returns the size that an image should have when btrfs has given assigned bytes of it to data or metadata.
//
// The bytes in use would be the wrong measure. They do not include what is still in the page cache, and btrfs can run
// out of room for metadata while the parts for data are half empty.
func wantedSize(size, assigned uint64) uint64 {
	// Btrfs assigns up to 1 GiB at a time, and the rest is for what apps write until the image has grown.
	spare := min(gib+assigned/2, 3*gib)
	if size >= assigned+spare {
		return size
	}
	return (assigned + spare + spare/2) / growStep * growStep
}

// errHostIsFull explains why an image does not get the size that it should have.
func errHostIsFull(file string, host diskspace.Usage) error {
	return fmt.Errorf("it leaves the last %s of the disk of %s to the system: make room there",
		amount.Bytes(host.Reserve()), filepath.Dir(file))
}
