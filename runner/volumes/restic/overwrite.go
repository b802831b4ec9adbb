package restic

import (
	"context"
	"fmt"
	"io"
	"strings"

	"waypoint/internal/shorten"
)

// Overwrite gives the directory root below dir exactly the files that a snapshot has there. It compares the contents of
// the files that are there already, because malware resets their times, and downloads only what differs. Before release
// 0.17, restic cannot do that, so the directory is emptied first. The caller watches the room.
func (r *Repository) Overwrite(ctx context.Context, s Snapshot, dir, root string, progress func(percent int)) error {
	args := []string{"restore", "--json", "--no-lock", "--target=" + dir, s.ID}
	help := r.restoreHelp(ctx)
	if strings.Contains(help, "--sparse") {
		args = append(args, "--sparse")
	}
	unwanted := []string{"-mindepth", "1", "-maxdepth", "1"}
	if strings.Contains(help, "--overwrite") && r.hasFiles(ctx, dir+root) {
		args = append(args, "--overwrite=always", "--delete", "--verify")
		// Restic would leave two equal files linked that the backup has apart, and drops the content of a linked file that it
		// changes only in part.
		unwanted = []string{"-type", "f", "-links", "+1"}
	}
	// All are listed before any is deleted, because a deletion changes the count of links.
	const script = `find "$@" -print0 >/tmp/unwanted && xargs -0 rm -rf </tmp/unwanted`
	var complaint shorten.Tail
	code, err := r.Shell.Run(ctx, append([]string{"sh", "-c", script, "sh", dir + root}, unwanted...), nil, io.Discard, &complaint)
	if err != nil {
		return err
	}
	if code != 0 {
		return complaint.Explain(fmt.Errorf("prepare the directory for restic: exit code %d", code))
	}
	return r.run(ctx, progressWriter(progress, &struct{}{}), nil, args...)
}

// hasFiles reports false only if a directory is known to be empty.
func (r *Repository) hasFiles(ctx context.Context, dir string) bool {
	code, err := r.Shell.Run(ctx, []string{"sh", "-c", `[ -z "$(ls -A "$1" | head -c 256 | tr '\n' x)" ]`, "sh", dir}, nil, io.Discard, io.Discard)
	return err != nil || code != 0
}

// ReadShare checks the structure of the repository, and reads one of several equal shares of its data. They count from 1.
func (r *Repository) ReadShare(ctx context.Context, share, shares uint32) error {
	if err := r.run(ctx, io.Discard, nil, "check", "--no-lock", fmt.Sprintf("--read-data-subset=%d/%d", share, shares)); err != nil {
		return fmt.Errorf("check the repository: %w", err)
	}
	return nil
}
