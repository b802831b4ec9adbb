package machine

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/machine/deadconn"
)

const checkLine = "checking the connections\n"

// printingReaper returns a reaper without containers, which prints checkLine once for each alert.
func printingReaper() *deadconn.Reaper {
	return deadconn.New(deadconn.Config{
		Namespaces: func(context.Context) ([]deadconn.Namespace, error) {
			fmt.Print(checkLine)
			return nil, nil
		},
		Timing: deadconn.Timing{Interval: time.Second, Span: time.Second},
		Logger: hclog.Default(),
	})
}

func TestConnectionsAreCheckedWhenAPeerIsDeposedOrFallsSilent(t *testing.T) {
	t.Parallel()
	c := newCluster(t, machinepb.Network_NETWORK_NONE)
	a, b := c.register(1), c.register(2)
	wantCheck := func(what string, cause func()) {
		before := strings.Count(a.log.String(), checkLine)
		cause()
		wait.For(t, patience, "a check after "+what, func() bool { return strings.Count(a.log.String(), checkLine) > before })
	}
	wantCheck("the start", a.start)
	wantCheck("a takeover", func() { c.change(func() { b.deposed = true }) })
	c.change(func() { c.refusal = errs.New(errs.Unavailable, "no quorum") })
	wantCheck("a power cut of which no server tells", func() { b.Sh("ip link set eth0 down") })
}
