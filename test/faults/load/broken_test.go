//go:build faults

package load

import (
	"context"
	"strings"
	"testing"

	"waypoint/api/configpb"
	"waypoint/client"
	"waypoint/internal/ids"
	"waypoint/test/faults/check"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// The tests whose names begin with TestCheckerFinds build a server with one known
// defect, trigger it, and require that the checker finds it. The server without
// the defect must pass the same test.

func TestCheckerFindsRequestsThatAreDoneTwice(t *testing.T) {
	checkDetects(t, "break_dedupe", 1, "was done more than once", repeatedRequest)
}

// checkDetects runs a test case with the defect of a build tag and without it.
func checkDetects(t *testing.T, tag string, nodes int, says string, situation func(*testing.T, *harness.Cluster) *check.Verdict) {
	for _, broken := range []string{"", tag} {
		name := "without a defect"
		if broken != "" {
			name = broken
		}
		var v *check.Verdict // stays nil if the situation has not come about
		for attempt := 0; attempt < 8 && v == nil && !t.Failed(); attempt++ {
			t.Run(name, func(t *testing.T) {
				c := harness.ForTest(t, t.TempDir())
				must.NoError(t, harness.BuildServer(c.Bin, broken))
				must.NoError(t, c.Start(t.Context(), nodes))
				v = situation(t, c)
			})
		}
		if v == nil {
			t.Fatalf("%s: the situation has not come about", name)
		}
		t.Logf("%s: %s", name, v)
		switch err := v.Err(); {
		case broken == "" && err != nil:
			t.Errorf("without a defect: %v", err)
		case broken != "" && (err == nil || !strings.Contains(v.String(), says)):
			t.Errorf("the checker does not report %q", says)
		}
	}
}

// repeatedRequest lets a client repeat a write under its request id after
// another client has written, as one does whose first answer was lost.
func repeatedRequest(t *testing.T, c *harness.Cluster) *check.Verdict {
	ctx := t.Context()
	b := newBench(t, c)
	first, second := b.client(0), b.client(0)
	again := client.WithRequestID(ctx, ids.New())
	slow := b.begin(0, check.Write, "a")
	b.set(again, first, &slow)
	b.get(ctx, 1, second)
	other := b.begin(1, check.Write, "b")
	b.set(ctx, second, &other)
	b.done(other)
	b.get(ctx, 1, second)
	b.set(again, first, &slow)
	b.done(slow)
	b.get(ctx, 1, second)
	return check.Registers(b.history.all(), checkLimit)
}

// bench does single operations on one register and keeps their history.
type bench struct {
	t       *testing.T
	cluster *harness.Cluster
	history *recorder[check.Op]
}

func newBench(t *testing.T, c *harness.Cluster) *bench {
	t.Helper()
	must.NoError(t, makeProject(t.Context(), c, registerProject))
	return &bench{t: t, cluster: c, history: newRecorder[check.Op]()}
}

// client returns a client that is connected to a node.
func (b *bench) client(node int) *client.Client {
	b.t.Helper()
	conn, err := b.cluster.Dial(node)
	must.NoError(b.t, err)
	b.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func (b *bench) begin(number int, kind, value string) check.Op {
	return check.Op{Client: number, Kind: kind, Key: "K", Value: value, Call: b.history.now()}
}

func (b *bench) set(ctx context.Context, conn *client.Client, o *check.Op) {
	_, err := configpb.NewConfigClient(conn.Conn()).Set(ctx, &configpb.SetRequest{Changes: []*configpb.Change{
		{Scope: &configpb.Scope{Project: registerProject}, Name: o.Key, Value: o.Value},
	}})
	o.Outcome, o.Error = outcome(err), text(err)
}

func (b *bench) done(o check.Op) {
	o.Return = b.history.now()
	b.history.add(o)
}

func (b *bench) get(ctx context.Context, number int, conn *client.Client) {
	o := b.begin(number, check.Read, "")
	reply, err := configpb.NewConfigClient(conn.Conn()).Get(ctx, &configpb.GetRequest{
		Scope: &configpb.Scope{Project: registerProject}, Name: o.Key, Exact: true,
	})
	o.Outcome, o.Error = outcome(err), text(err)
	if v := reply.GetVariables(); len(v) > 0 {
		o.Value, o.Version = v[0].GetValue(), v[0].GetVersion()
	}
	b.done(o)
}
