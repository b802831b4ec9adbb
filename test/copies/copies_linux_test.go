package copies

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/copiespb"
	"waypoint/api/linkpb"
	"waypoint/errs"
	"waypoint/fsm/state/handover"
	"waypoint/internal/link"
	"waypoint/internal/wait"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

func (m *machine) setLost(isLost bool) {
	m.cluster.do(func(handover.World) {
		m.isLost = isLost
		m.isAway = isLost
	})
}

func (c *cluster) move(to string) {
	c.t.Helper()
	var err error
	c.do(func(w handover.World) { err = w.Move([]*copiespb.Volume{c.volume}, to) })
	must.NoError(c.t, err)
}

// snapshot returns when the writer has taken a snapshot, as before a deployment.
func (c *cluster) snapshot(id string) {
	c.t.Helper()
	c.do(func(handover.World) {
		c.volume.Snapshots = append(c.volume.Snapshots, &copiespb.Snapshot{Id: id, Kind: copiespb.Snapshot_KIND_DEPLOYMENT})
	})
	c.await("the snapshot", func(v *copiespb.Volume) bool { return v.Snapshot(id).GetRound() != nil })
}

func TestAWriterThatIsCutOffConfirmsNothingAndIsKeptAside(t *testing.T) {
	t.Parallel()
	c := start(t)
	a := c.machine("a")
	var confirmed []string
	var visitors sync.WaitGroup
	for i := range 20 {
		name := fmt.Sprint("file-", i)
		confirmed = append(confirmed, name)
		visitors.Go(func() {
			if err := a.post(name, 1, patience); err != nil {
				t.Error(err)
			}
		})
	}
	visitors.Wait()

	a.setLost(true)
	c.await("a takeover", func(v *copiespb.Volume) bool { return v.GetWriter() != "a" })
	heir := c.machine(c.state().GetWriter())
	if err := a.post("unconfirmed", 1, time.Second); err == nil {
		t.Fatal("the old writer has confirmed a write")
	}
	other := map[string]string{"b": "c", "c": "b"}[heir.name]
	c.awaitWriter(heir.name, other)
	wantFiles(t, heir.path(""), confirmed...)
	c.post("after")

	a.setLost(false)
	c.awaitWriter(heir.name, "a", other)
	c.await("the aside", func(v *copiespb.Volume) bool { return len(v.Holder("a").GetHolding().GetAsides()) == 1 })
	wantFiles(t, c.state().Holder("a").GetHolding().GetAsides()[0].GetPath(), append(confirmed, "unconfirmed")...)
	if _, err := os.Stat(a.path("")); err == nil || a.stops == 0 || len(c.state().GetDeposed()) > 0 {
		t.Fatalf("the old writer has not stepped down: %v", c.state())
	}

	c.move("a")
	c.awaitWriter("a", "b", "c")
	wantFiles(t, a.path(""), append(confirmed, "after")...)
}

func TestAMoveKeepsUnconfirmedWritesAndSnapshots(t *testing.T) {
	t.Parallel()
	c := start(t)
	c.post("old")
	c.snapshot("BEFORE")
	wantFiles(t, c.machine("a").path("")+".BEFORE", "old")
	c.post("new")
	must.NoError(t, os.WriteFile(c.machine("a").path("unconfirmed"), nil, 0o600))
	c.move("c")
	c.awaitWriter("c", "a", "b")
	writer := c.machine("c")
	wantFiles(t, writer.path(""), "old", "new", "unconfirmed")

	restore := func(id, presentID string) {
		var err error
		c.do(func(w handover.World) { err = w.Restore(c.volume, id, presentID) })
		must.NoError(t, err)
		c.awaitWriter("c", "a", "b")
	}
	restore("BEFORE", "UNDO")
	wantFiles(t, writer.path(""), "old")
	c.move("b")
	c.awaitWriter("b", "a", "c")
	c.move("c")
	c.awaitWriter("c", "a", "b")
	restore("UNDO", "REDO")
	wantFiles(t, writer.path(""), "old", "new", "unconfirmed")
	c.await("no asides", func(v *copiespb.Volume) (none bool) {
		return len(v.Holder("a").GetHolding().GetAsides())+len(v.Holder("b").GetHolding().GetAsides())+
			len(v.Holder("c").GetHolding().GetAsides()) == 0
	})
}

func TestWritesGoOnWithoutServersAndThenWithoutCopies(t *testing.T) {
	t.Parallel()
	c := start(t)
	a := c.machine("a")
	c.post("first")
	c.do(func(handover.World) { a.isAway = true })
	c.machine("b").off()
	c.post("without-servers")
	c.machine("c").off()
	if err := a.post("nowhere", 1, time.Second); err == nil {
		t.Fatal("a write was confirmed without a copy, although the cluster counts on copies")
	}

	c.do(func(handover.World) { a.isAway = false })
	c.post("alone")
	a.setLost(true)
	if v := c.state(); len(v.GetConfirmers()) > 0 || v.GetGeneration() != 1 {
		t.Fatalf("a copy that lacks a confirmed write may take over: %v", v)
	}
	if err := a.post("alone-and-away", 1, time.Second); err == nil {
		t.Fatal("a writer without copies and servers has confirmed a write")
	}

	a.off()
	a.setLost(false)
	for _, m := range c.machines {
		m.on()
	}
	c.awaitWriter("a", "b", "c")
	a.off()
	a.setLost(true)
	c.await("a takeover", func(v *copiespb.Volume) bool {
		return v.GetWriter() != "a" && v.GetPhase() == copiespb.Volume_PHASE_ACTIVE
	})
	wantFiles(t, c.machine(c.state().GetWriter()).path(""), "first", "without-servers", "nowhere", "alone", "alone-and-away")
}

func TestOldRoundsAndRemovedVolumesAreDeleted(t *testing.T) {
	t.Parallel()
	c := start(t)
	for i := range 30 {
		c.post(fmt.Sprint(i))
	}
	for _, m := range c.machines {
		hasFew := func(*copiespb.Volume) bool { return len(m.rounds()) > 0 && len(m.rounds()) <= 5+copiespb.EarlierRounds }
		c.await("few rounds on "+m.name, hasFew)
	}
	c.do(func(handover.World) { c.volume.Removed = true })
	c.await("the end of the volume", func(v *copiespb.Volume) bool { return len(v.GetHolders()) == 0 })
	for _, m := range c.machines {
		if left := m.rounds(); len(left) > 0 {
			t.Errorf("%s still has %q", m.name, left)
		}
	}
}

func TestOnlyServersConfirmAndOnlyTheWriterSends(t *testing.T) {
	t.Parallel()
	c := start(t)
	a, b := c.machine("a"), c.machine("b")
	ref := &linkpb.Ref{Id: volumeID, Generation: 1, BootId: bootID}
	foreign := testcert.NewCA(t).Issue(t, "server")
	stranger := link.NewPool(func() *tls.Certificate { return &foreign })
	defer stranger.Close()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(patience))
	defer cancel()

	if _, err := a.client(stranger).Confirm(ctx, ref, grpc.WaitForReady(false)); err == nil {
		t.Error("the server of another cluster has got a confirmation")
	}
	if _, err := b.client(c.edge).Rounds(ctx, ref); !errs.Is(errs.FromStatus(err), errs.PermissionDenied) {
		t.Errorf("a server has passed for a machine: %v", err)
	}
	ref.BootId = "earlier"
	if _, err := a.client(c.edge).Confirm(ctx, ref); !errs.Is(errs.FromStatus(err), errs.Conflict) {
		t.Errorf("a write from before a power loss was confirmed: %v", err)
	}
	c.do(func(handover.World) { a.key = b.key })
	if _, err := a.client(c.edge).Confirm(ctx, ref, grpc.WaitForReady(false)); errs.Answered(err) {
		t.Errorf("a machine with another key was asked: %v", err)
	}
}

func TestAWriterThatReceivesNothingKeepsItsConfirmers(t *testing.T) {
	t.Parallel()
	c := start(t)
	c.post("kept")
	c.awaitWriter("a", "b", "c")
	a := c.machine("a")
	c.do(func(handover.World) { a.isDeaf = true })
	c.machine("b").off()
	c.machine("c").off()
	// After 5 s without its copies, a writer wants to go on alone.
	if err := a.post("unconfirmed", c.state().GetGeneration(), 8*time.Second); err == nil {
		t.Error("the write is confirmed")
	}
	if len(c.state().GetConfirmers()) == 0 {
		t.Error("the volume has no confirmers, so no copy can take over")
	}
}

func TestWritesAreConfirmedAfterTheAuthorityWasReplaced(t *testing.T) {
	t.Parallel()
	c := start(t)
	c.post("before")
	next := testcert.NewCA(t)
	certificate := next.Issue(t, "server")
	c.certificate.Store(&certificate)
	c.do(func(handover.World) { c.ca = next })
	c.post("after")
}
