package copies

import (
	"context"
	"crypto/rand"
	"os"
	"testing"
	"time"

	"waypoint/api/linkpb"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// postPatiently is like post, but asks as edges do since 0.4. It returns how often the writer was still copying.
func (c *cluster) postPatiently(name string) (pending int) {
	c.t.Helper()
	v := c.state()
	writer := c.machine(v.GetWriter())
	must.NoError(c.t, os.WriteFile(writer.path(name), []byte(name), 0o600))
	ctx, cancel := context.WithTimeout(c.t.Context(), wait.Scaled(2*patience))
	defer cancel()
	for ticket := uint64(0); ; pending++ {
		answer, err := writer.client(c.edge).Confirm(ctx, &linkpb.Ref{
			Id: volumeID, Generation: v.GetGeneration(), BootId: bootID, Patient: true, Ticket: ticket,
		})
		must.NoError(c.t, err)
		if ticket = answer.GetPendingTicket(); ticket == 0 {
			return pending
		}
	}
}

// startSlowUpload returns a cluster whose next round takes at least 9 seconds.
func startSlowUpload(t *testing.T) *cluster {
	c := start(t)
	c.post("first")
	for _, name := range []string{"b", "c"} {
		c.machine(name).timePerByte.Store(int64(time.Microsecond))
	}
	upload := make([]byte, 9<<20)
	rand.Read(upload)
	must.NoError(t, os.WriteFile(c.machine("a").path("upload"), upload, 0o600))
	return c
}

func TestAWriteWaitsForALargeRound(t *testing.T) {
	t.Parallel()
	c := startSlowUpload(t)
	if c.postPatiently("small") == 0 {
		t.Error("the writer has not said that it is still copying")
	}
	if !c.machine("b").has("small", "small") && !c.machine("c").has("small", "small") {
		t.Errorf("the write was confirmed alone: %v", c.state())
	}
}

func TestAnOldEdgeNeverGetsAPendingTicket(t *testing.T) {
	t.Parallel()
	c := startSlowUpload(t)
	c.post("small")
	isAlone := len(c.state().GetConfirmers()) == 0
	if !isAlone && !c.machine("b").has("small", "small") && !c.machine("c").has("small", "small") {
		t.Errorf("the write is on one machine, and the cluster does not know: %v", c.state())
	}
}
