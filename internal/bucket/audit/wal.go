package audit

import (
	"cmp"
	"context"
	"fmt"
	"math/big"
	"path"
	"regexp"
	"strconv"
	"strings"
)

// The journal ends 8,640 segments of WAL a day, and an archive reaches back for weeks. So a check lists only the folders
// that its backups need, and remembers one bit for each segment.

const archiveDir = "archive/db"

var (
	// A folder is named after a timeline and the upper half of a position.
	segmentFolder = regexp.MustCompile(`^([0-9A-F]{8})([0-9A-F]{8})$`)
	// The name of a segment adds its number in that folder, which has at most 4,096.
	segmentObject = regexp.MustCompile(`^([0-9A-F]{16})00000([0-9A-F]{3})-[0-9a-f]{40}`)
)

// lsn is a position in the WAL.
type lsn uint64

func (l *lsn) UnmarshalText(text []byte) error {
	var high, low uint32
	_, err := fmt.Sscanf(string(text), "%X/%X", &high, &low)
	*l = lsn(high)<<32 | lsn(low)
	return err
}

// folder returns the name of the folder with the position, without its timeline.
func (l lsn) folder() string { return fmt.Sprintf("%08X", l>>32) }

// number returns the number that the segment with the position has in its folder.
func (l lsn) number(size lsn) int { return int(l % (1 << 32) / size) }

// segment returns the name of the segment with the position, without its timeline.
func (l lsn) segment(size lsn) string { return fmt.Sprintf("%s%08X", l.folder(), l.number(size)) }

// walArchive is the WAL in a repository of pgBackRest.
type walArchive struct {
	repository repository
	folders    map[string][]*walFolder // by their names without the timeline
}

type walFolder struct {
	path     string // in the repository
	timeline uint64
	segments *big.Int // has a bit for the number of each segment; nil until the folder has been listed
}

func openWAL(ctx context.Context, r repository) (*walArchive, error) {
	a := &walArchive{repository: r, folders: map[string][]*walFolder{}}
	versions, err := r.client.Folders(ctx, path.Join(r.place.Path(), archiveDir))
	if err != nil {
		return nil, err
	}
	for _, version := range versions {
		dir := path.Join(archiveDir, version)
		names, err := r.client.Folders(ctx, path.Join(r.place.Path(), dir))
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			match := segmentFolder.FindStringSubmatch(name)
			if match == nil {
				continue
			}
			timeline, _ := strconv.ParseUint(match[1], 16, 32) // The pattern allows only digits.
			a.folders[match[2]] = append(a.folders[match[2]], &walFolder{path: path.Join(dir, name), timeline: timeline})
		}
	}
	return a, nil
}

// check looks for the segments from the start of a backup to a position. Databases have segments of 1 MiB or, from
// earlier releases, of 4 or 16 MiB. The name of the first segment nearly always shows which.
func (a *walArchive) check(ctx context.Context, base baseBackup, target lsn, timeline uint64) error {
	var failures []error
	for _, size := range []lsn{1 << 20, 4 << 20, 16 << 20} {
		if !strings.HasSuffix(base.FirstSegment, base.Start.segment(size)) {
			continue
		}
		err := a.checkSegments(ctx, base, target, timeline, size)
		if !isLack(err) {
			return err
		}
		failures = append(failures, err)
	}
	return cmp.Or(append(failures, errDamaged(backupInfo))...)
}

func (a *walArchive) checkSegments(ctx context.Context, base baseBackup, target lsn, timeline uint64, size lsn) error {
	for at := base.Start - base.Start%size; at <= target; at += size {
		exists, err := a.has(ctx, at, size, base.timeline(), timeline)
		if err != nil {
			return err
		}
		if !exists {
			return lackf("the WAL segment %08X%s", timeline, at.segment(size))
		}
	}
	return nil
}

// has reports whether one of the timelines from first to last has the segment with a position.
func (a *walArchive) has(ctx context.Context, at, size lsn, first, last uint64) (bool, error) {
	for _, folder := range a.folders[at.folder()] {
		if folder.timeline < first || folder.timeline > last {
			continue
		}
		if err := folder.listOnce(ctx, a.repository); err != nil {
			return false, err
		}
		if folder.segments.Bit(at.number(size)) == 1 {
			return true, nil
		}
	}
	return false, nil
}

func (f *walFolder) listOnce(ctx context.Context, r repository) error {
	if f.segments != nil {
		return nil
	}
	objects, err := r.list(ctx, f.path)
	if err != nil {
		return err
	}
	f.segments = new(big.Int)
	for name, size := range objects {
		match := segmentObject.FindStringSubmatch(strings.TrimPrefix(name, f.path+"/"))
		if size > 0 && match != nil && match[1] == path.Base(f.path) {
			number, _ := strconv.ParseUint(match[2], 16, 16) // The pattern allows only digits.
			f.segments.SetBit(f.segments, int(number), 1)
		}
	}
	return nil
}
