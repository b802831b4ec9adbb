package copies

import (
	"fmt"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

// startLogging returns a cluster whose only confirmer b applies its log only when it must. The machine c is off.
func startLogging(t *testing.T) *cluster {
	c := newCluster(t)
	c.machine("b").config.Store.ApplyInterval = time.Hour
	c.switchOn()
	c.awaitWriter("a", "b", "c")
	c.machine("c").off()
	c.machine("c").setLost(true)
	c.post("first")
	c.awaitWriter("a", "b")
	return c
}

// loseAWithC lets the machine c return just after the writer is lost.
func (c *cluster) loseAWithC() {
	c.machine("a").off()
	c.machine("a").setLost(true)
	c.machine("c").setLost(false)
	c.machine("c").on()
}

func TestATakeoverHasTheRoundsOfTheLog(t *testing.T) {
	t.Parallel()
	c := startLogging(t)
	c.snapshot("NAMED")
	names := []string{"first"}
	for i := range 10 {
		names = append(names, fmt.Sprint("file-", i))
		c.post(names[i+1])
	}
	if c.machine("b").has("first", "first") {
		t.Fatal("the copy has applied its log already")
	}
	c.loseAWithC()
	c.awaitWriter("b", "c")
	dir := c.machine("b").path("")
	wantFiles(t, dir, names...)
	wantFiles(t, dir+".NAMED", "first")
	if snapshots := c.state().GetSnapshots(); len(snapshots) != 1+copiespb.EarlierRounds {
		t.Errorf("the rounds before that of the takeover are missing: %v", snapshots)
	}
}

func TestACopyThatCannotApplyItsLogIsRebuilt(t *testing.T) {
	t.Parallel()
	c := startLogging(t)
	b := c.machine("b")
	c.post("spoiled")
	c.post("newest")
	btrfstest.SpoilLog(t, b.config.Store, "spoiled")
	b.off()
	b.on()
	c.await("the rebuild", func(v *copiespb.Volume) bool { return v.Holder("b").GetHolding().GetIntegrity().GetRepaired() != nil })
	c.awaitWriter("a", "b")
	c.post("after")
	c.awaitWriter("a", "b")
	c.loseAWithC()
	c.awaitWriter("b", "c")
	wantFiles(t, b.path(""), "first", "spoiled", "newest", "after")
}

func TestATakeoverWaitsForALogThatCannotBeApplied(t *testing.T) {
	t.Parallel()
	for _, end := range []string{"the log is mended", "a user accepts the loss"} {
		t.Run(end, func(t *testing.T) {
			t.Parallel()
			c := startLogging(t)
			b := c.machine("b")
			c.post("spoiled")
			spoiled := btrfstest.SpoilLog(t, b.config.Store, "spoiled")
			c.loseAWithC()
			c.await("both reports", func(v *copiespb.Volume) bool {
				return handover.Current(v, "b").GetBroken() && handover.Current(v, "c").GetRound() != nil
			})
			if v := c.state(); v.GetHandover().GetRound() != nil || handover.Current(v, "b").GetRound() != nil {
				t.Fatalf("the takeover does not wait for the confirmed write: %v", v)
			}
			if end == "the log is mended" {
				btrfstest.SpoilLog(t, b.config.Store, spoiled)
				c.await("the takeover", func(v *copiespb.Volume) bool { return v.GetPhase() == copiespb.Volume_PHASE_ACTIVE })
				wantFiles(t, c.machine(c.state().GetWriter()).path(""), "first", "spoiled")
				return
			}
			var err error
			c.do(func(w handover.World) { err = w.Force([]*copiespb.Volume{c.volume}, "c") })
			must.NoError(t, err)
			c.awaitWriter("c", "b")
		})
	}
}
