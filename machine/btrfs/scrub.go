package btrfs

import (
	"context"
	"fmt"

	"waypoint/errs"
)

// scrubRoom is the room with which a nearly full store is still scrubbed. Nothing can be written to a chunk during its
// scrub, so the apps need room in others.
const scrubRoom = 3 * gib

// Position is how far a scrub has come. The zero value is its beginning.
type Position struct {
	Device uint64 `json:"device"`
	Offset uint64 `json:"offset"`
}

// Errors returns the sum of the error counters of the store's devices, as "btrfs device stats" shows them. A read that
// fails its checksum counts each time. The call is cheap, but it waits while a disk hangs.
func (s *Store) Errors() (uint64, error) { return countErrors(s.top) }

// Scrub checks the checksums of the first chunk from a position on, which has about 1 GiB at most. It repairs what the
// file system has twice. It returns the position for the next call, which is the zero value after the last chunk, and
// whether the chunk has damage that remains. Some kernels do not add that damage to Errors.
//
// The caller throttles a scrub by pausing between the calls. That works with all kernels, and changes no setting of an
// operator's file system. The error is errs.Exhausted if a scrub could make the writes of apps fail.
func (s *Store) Scrub(ctx context.Context, from Position) (next Position, isDamaged bool, err error) {
	if usage := s.Usage(); usage.IsTight() && usage.Limit < usage.Used+scrubRoom {
		return from, false, errs.New(errs.Exhausted, "the volume storage in %s is too full: make room on its disk", s.cfg.Dir)
	}
	chunk, exists, err := findChunk(s.top, from)
	if err != nil {
		return from, false, err
	}
	if !exists {
		return Position{}, false, nil
	}
	isDamaged, err = scrubChunk(ctx, s.top, chunk)
	// The kernel gives up a chunk whose metadata it cannot repair. Another attempt would not get further.
	if err != nil && (!isDamaged || ctx.Err() != nil) {
		return from, false, fmt.Errorf("scrub device %d at byte %d: %w", chunk.Device, chunk.Offset, err)
	}
	return Position{Device: chunk.Device, Offset: chunk.Offset + 1}, isDamaged, nil
}
