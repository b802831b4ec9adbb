package restic

import (
	"context"
	"fmt"
	"io"
	"slices"
	"testing"

	"waypoint/errs"
)

// smallDisk has 1 GiB free, and a backup with files whose lengths add up to 100 GiB.
type smallDisk struct{ help string }

func (d smallDisk) Run(_ context.Context, command, _ []string, stdout, _ io.Writer) (int, error) {
	switch {
	case command[0] == "df":
		fmt.Fprintln(stdout, "/dev/vda 2097152 1048576 1048576 50% /restore")
	case slices.Contains(command, "stats"):
		fmt.Fprintf(stdout, `{"total_size": %d}`, uint64(100<<30))
	case slices.Contains(command, "--help"):
		fmt.Fprintln(stdout, d.help)
	}
	return 0, nil
}

func TestHolesNeedNoFreeSpace(t *testing.T) {
	for name, c := range map[string]struct {
		help string
		tags []string
		fits bool
	}{
		"little data":             {"--sparse", []string{"mine", "disk-usage=400000000"}, true},
		"too much for two copies": {"--sparse", []string{"disk-usage=600000000"}, false},
		"a backup without a tag":  {"--sparse", nil, false},
		"a restic that fills":     {"--verify", []string{"disk-usage=4096"}, false},
	} {
		r := &Repository{Shell: smallDisk{c.help}}
		_, err := r.Restore(t.Context(), Snapshot{Tags: c.tags}, "/restore", 2, func(int) {})
		if c.fits != (err == nil) || !c.fits && errs.KindOf(err) != errs.Exhausted {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
