//go:build faults

package copies

import (
	"os"
	"slices"
	"strings"
	"testing"

	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

func TestANewStoreNamesAFileThatOnlyReleasedStoresTake(t *testing.T) {
	t.Parallel()
	if os.Getpagesize() != 4096 {
		t.Skip("only machines with pages of 4 KiB have stores of two kinds")
	}
	c := newCluster(t)
	a, released, fresh := c.machine("a"), c.machine("b"), c.machine("c")
	btrfstest.FormatAsReleased(t, a.config.Store)
	btrfstest.FormatAsReleased(t, released.config.Store)
	c.switchOn()
	c.awaitWriter("a", "b", "c")

	must.NoError(t, os.Symlink(strings.Repeat("t", 4000), a.path("long")))
	c.post("first")
	c.awaitWriter("a", "b")
	// The command "volume list" shows the problem of each copy that lags.
	c.await("the file's name in the writer's report", func(v *copiespb.Volume) bool {
		return slices.ContainsFunc(handover.Current(v, "a").GetLags(), func(lag *copiespb.Lag) bool {
			return lag.GetMachine() == "c" && strings.Contains(lag.GetProblem(), `the link target of "long" has 4000 bytes`)
		})
	})
	c.await("the round on b", func(*copiespb.Volume) bool { return released.has("first", "first") })
	if fresh.has("first", "first") {
		t.Error("the new store has a round without its link")
	}

	must.NoError(t, os.Remove(a.path("long")))
	c.post("second")
	c.awaitWriter("a", "b", "c")
	c.await("the round on c", func(*copiespb.Volume) bool { return fresh.has("second", "second") })
}
