package restic

import (
	"context"
	"io"
	"strconv"
	"strings"

	"waypoint/errs"
	"waypoint/internal/amount"
)

// usedTag begins the tag of a snapshot that says how many bytes its files took on their disk. Restic records only the
// lengths of the files, which can be far greater for sparse files.
const usedTag = "disk-usage="

// Find opens the repository, and returns the snapshot whose ID begins with the given one.
func (r *Repository) Find(ctx context.Context, id string) (Snapshot, error) {
	list, err := r.Open(ctx, false)
	if err != nil {
		return Snapshot{}, err
	}
	for _, s := range list {
		if strings.HasPrefix(s.ID, id) {
			return s, nil
		}
	}
	return Snapshot{}, errs.New(errs.NotFound, "the object snapshots/%s is missing or damaged: restore another backup", id)
}

// Restore writes the files of a snapshot into a directory, verifies them, and returns their size. It first checks that
// the disk has room for the given number of copies. It takes no lock, so that it works in spite of a lock that a lost
// machine has left.
func (r *Repository) Restore(
	ctx context.Context, s Snapshot, dir string, copies uint64, progress func(percent int),
) (uint64, error) {
	var stats struct {
		Size uint64 `json:"total_size"`
	}
	if err := r.query(ctx, &stats, "stats", s.ID); err != nil {
		return 0, err
	}
	return stats.Size, r.restore(ctx, s, dir, stats.Size, copies, progress)
}

// restore restores the files that restic's filters select. Size is the sum of their lengths.
func (r *Repository) restore(
	ctx context.Context, s Snapshot, dir string, size, copies uint64, progress func(percent int), filters ...string,
) error {
	args := []string{"restore", "--json", "--no-lock", "--verify", "--target=" + dir, s.ID}
	// Further copies keep the holes of sparse files. Whether the first copy does depends on restic's release.
	sparseSize := s.diskUsage(size)
	firstCopy := size
	if strings.Contains(r.restoreHelp(ctx), "--sparse") {
		args = append(args, "--sparse")
		firstCopy = sparseSize
	}
	const reserve = 64 << 20 // bytes that stay free for the machine's apps
	need := firstCopy + (copies-1)*sparseSize + reserve
	if free, known := r.freeSpace(ctx, dir); known && free < need {
		return errs.New(errs.Exhausted, "this needs %s on the disk of the Docker engine, and %s are free",
			amount.Bytes(need), amount.Bytes(free))
	}
	return r.run(ctx, progressWriter(progress, &struct{}{}), nil, append(args, filters...)...)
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

// restoreHelp returns a text with the flags that this release of restic has for a restore.
func (r *Repository) restoreHelp(ctx context.Context) string {
	var help strings.Builder
	_ = r.runOnce(ctx, &help, nil, "restore", "--help") // If this fails, the restore fails too and says why.
	return help.String()
}

// usedSpace returns how many bytes the files in a directory take on their disk, and whether that is known.
func (r *Repository) usedSpace(ctx context.Context, dir string) (uint64, bool) {
	if r.UsedBytes > 0 {
		return r.UsedBytes, true
	}
	var out strings.Builder
	// If a file is deleted in the meantime, du fails, but it still prints the sum.
	_, _ = r.Shell.Run(ctx, []string{"du", "-sk", dir}, nil, &out, io.Discard)
	sum, _, _ := strings.Cut(out.String(), "\t")
	return parseKiB(sum)
}

// freeSpace returns how many bytes can be written to a directory, and whether that is known.
func (r *Repository) freeSpace(ctx context.Context, dir string) (uint64, bool) {
	var out strings.Builder
	_, _ = r.Shell.Run(ctx, []string{"df", "-Pk", dir}, nil, &out, io.Discard) // If df fails, it prints no number.
	// The last three columns are "Available", "Capacity" and "Mounted on".
	fields := strings.Fields(out.String())
	if len(fields) < 3 {
		return 0, false
	}
	return parseKiB(fields[len(fields)-3])
}

// parseKiB converts a number of KiB to bytes, and reports whether the text is such a number.
func parseKiB(text string) (uint64, bool) {
	kib, err := strconv.ParseUint(text, 10, 64-10) // The result must fit into 64 bits.
	return kib << 10, err == nil
}
