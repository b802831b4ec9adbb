package restic

import (
	"bytes"
	"context"
	"io"
	"strconv"
	"strings"

	"waypoint/errs"
	"waypoint/internal/amount"
)

// usedTag begins the tag of a snapshot that says how many bytes its files took on their disk. Restic records only their
// lengths, which can be far more for sparse files.
const usedTag = "disk-usage="

// Restore writes the files of a snapshot into a directory and verifies them. It first checks that the disk has room for so
// many copies of them, and returns their size. It takes no lock, so that it works with one that a lost machine has left.
func (r *Repository) Restore(ctx context.Context, s Snapshot, dir string, copies uint64, progress func(percent int)) (uint64, error) {
	var stats struct {
		Size uint64 `json:"total_size"`
	}
	if err := r.query(ctx, &stats, "stats", s.ID); err != nil {
		return 0, err
	}
	args := []string{"restore", "--json", "--no-lock", "--verify", "--target=" + dir, s.ID}
	used, restored := s.diskUsage(stats.Size), stats.Size
	if r.restoresSparse(ctx) {
		args = append(args, "--sparse")
		restored = used
	}
	const reserve = 64 << 20 // for the apps of the machine
	need := restored + (copies-1)*used + reserve
	if free, known := r.free(ctx, dir); known && free < need {
		return 0, errs.New(errs.Exhausted, "this needs %s on the disk of the Docker engine, and %s are free", amount.Bytes(need), amount.Bytes(free))
	}
	err := r.run(ctx, progressWriter(progress, &struct{}{}), nil, args...)
	return stats.Size, err
}

// diskUsage returns how many bytes the files of a snapshot need, given the sum of their lengths.
func (s Snapshot) diskUsage(size uint64) uint64 {
	for _, tag := range s.Tags {
		text, found := strings.CutPrefix(tag, usedTag)
		used, err := strconv.ParseUint(text, 10, 64)
		if found && err == nil {
			return min(used, size)
		}
	}
	return size
}

// restoresSparse reports whether restic can restore files with holes, as it can from release 0.15 on.
func (r *Repository) restoresSparse(ctx context.Context) bool {
	var help strings.Builder
	_ = r.once(ctx, &help, nil, "restore", "--help") // then the restore fails too, and says why
	return strings.Contains(help.String(), "--sparse")
}

// used returns how many bytes the files in a directory take on their disk.
func (r *Repository) used(ctx context.Context, dir string) (uint64, bool) {
	var out strings.Builder
	_, _ = r.Shell.Run(ctx, []string{"du", "-sk", dir}, nil, &out, io.Discard) // it also prints the sum if a file has been deleted meanwhile
	sum, _, _ := strings.Cut(out.String(), "\t")
	kib, err := strconv.ParseUint(sum, 10, 54)
	return kib << 10, err == nil
}

// free returns how many bytes can be written to a directory.
func (r *Repository) free(ctx context.Context, dir string) (uint64, bool) {
	var out bytes.Buffer
	_, _ = r.Shell.Run(ctx, []string{"df", "-Pk", dir}, nil, &out, io.Discard) // then there is no number
	const fromEnd = 3                                                          // "Available Capacity Mounted"
	fields := strings.Fields(out.String())
	if len(fields) < fromEnd {
		return 0, false
	}
	kib, err := strconv.ParseUint(fields[len(fields)-fromEnd], 10, 54)
	return kib << 10, err == nil
}
