package copies

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

// startAndFreeze returns a cluster with the confirmed file "kept", in which the store of a machine has begun to hang.
func startAndFreeze(t *testing.T, name string) (c *cluster, thaw func()) {
	c = newCluster(t)
	c.machine(name).config.Store.HangLimit = 6 * time.Second
	c.switchOn()
	c.awaitWriter("a", "b", "c")
	c.post("kept")
	c.await("both copies", func(*copiespb.Volume) bool {
		return c.machine("b").has("kept", "kept") && c.machine("c").has("kept", "kept")
	})
	c.awaitWriter("a", "b", "c")
	return c, btrfstest.Freeze(t, c.machine(name).config.Store)
}

func TestACopyTakesOverFromAStoreThatHangs(t *testing.T) {
	t.Parallel()
	c, thaw := startAndFreeze(t, "a")
	a := c.machine("a")
	c.awaitWriter("b", "c")
	c.post("meanwhile")
	c.await("the old writer to stop its apps", func(v *copiespb.Volume) bool { return len(v.GetDeposed()) == 0 })
	if _, err := os.Lstat(a.path("")); err == nil {
		t.Error("apps can still start on the old writer")
	}
	if problem := a.service.Facts().GetProblem(); !strings.Contains(problem, "hangs") {
		t.Errorf("the store has the problem %q", problem)
	}
	thaw()
	c.awaitWriter("b", "a", "c")
	c.move("a")
	c.awaitWriter("a", "b", "c")
	wantFiles(t, a.path(""), "kept", "meanwhile")
}

func TestAMoveFromAStoreThatHangsEnds(t *testing.T) {
	t.Parallel()
	c, _ := startAndFreeze(t, "a")
	c.move("c")
	c.awaitWriter("c", "b")
	wantFiles(t, c.machine("c").path(""), "kept")
}

func TestAMoveToAStoreThatHangsGoesElsewhere(t *testing.T) {
	t.Parallel()
	c, _ := startAndFreeze(t, "b")
	must.NoError(t, os.WriteFile(c.machine("a").path("last"), nil, 0o600))
	c.move("b")
	c.awaitWriter("a", "c")
	wantFiles(t, c.machine("a").path(""), "kept", "last")
}

func TestACopyThatHangsHoldsUpNeitherWritesNorATakeover(t *testing.T) {
	t.Parallel()
	c, thaw := startAndFreeze(t, "b")
	for i := range 2 {
		c.post(fmt.Sprint(i))
	}
	c.awaitWriter("a", "c")
	c.machine("a").off()
	c.machine("a").setLost(true)
	c.awaitWriter("c")
	wantFiles(t, c.machine("c").path(""), "kept", "0", "1")
	thaw()
	c.awaitWriter("c", "b")
}
