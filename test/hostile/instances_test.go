package hostile

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/entrypointpb"
	"waypoint/api/logspb"
	"waypoint/client"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/sessiontest"
)

const (
	falseInstances = 1000 // that write log lines
	mutedInstances = 500  // that do not read their configuration
	keptLines      = 10_000
)

// deployIn records a deployment of the app "web" in a project.
func (n *nodes) deployIn(project string) *app {
	n.t.Helper()
	ref := &apppb.Ref{Project: project, App: "web", Workspace: "default"}
	made, err := harness.RecordDeployment(n.t.Context(), n.api.Conn(), ref)
	must.NoError(n.t, err)
	return &app{ref: ref, token: made.GetEntrypointToken()}
}

// logLines makes an instance of the app on the first node write the lines that must be kept.
func (a *app) logLines(t *testing.T, n *nodes) {
	t.Helper()
	entrypoint, err := client.New(client.Config{Addrs: n.Addrs[:1], CA: n.CA, Token: a.token})
	must.NoError(t, err)
	t.Cleanup(func() { _ = entrypoint.Close() })
	instance := sessiontest.Attach(t, entrypoint.Conn(), &entrypointpb.Hello{})
	instance.Welcome()
	for first := uint64(1); first <= keptLines; first += 1000 {
		batch := &entrypointpb.LogBatch{}
		for seq := first; seq < first+1000; seq++ {
			batch.Lines = append(batch.Lines, &logspb.Line{Seq: seq, Time: time.Now().UnixNano(), Data: fmt.Appendf(nil, "line %d %s", seq, strings.Repeat("x", 80))})
		}
		instance.Send(&entrypointpb.Up{Kind: &entrypointpb.Up_Logs{Logs: batch}})
	}
	wait.For(t, patience, "the lines", func() bool { return a.countLines(t, n) == keptLines })
}

// countLines returns how many lines of the app "waypoint logs" shows.
func (a *app) countLines(t *testing.T, n *nodes) int {
	t.Helper()
	stream, err := logspb.NewLogsClient(n.api.Conn()).Stream(t.Context(), &logspb.StreamRequest{App: a.ref, Tail: 2 * keptLines})
	must.NoError(t, err)
	lines := 0
	for {
		reply, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return lines
		}
		must.NoError(t, err)
		for _, batch := range reply.GetBatches() {
			lines += len(batch.GetLines())
		}
	}
}

// attachMany attaches instances to the first node, a hundred for each connection, and lets act use each stream.
func (a *app) attachMany(t *testing.T, n *nodes, count int, act func(entrypointpb.Entrypoint_AttachClient) error) {
	t.Helper()
	ctx := with(t.Context(), a.token)
	each(8, count/100, func(int) {
		api := entrypointpb.NewEntrypointClient(n.plain(t, n.Addrs[0]))
		for range 100 {
			stream, err := api.Attach(ctx)
			if err == nil {
				err = stream.Send(&entrypointpb.Up{Kind: &entrypointpb.Up_Hello{Hello: &entrypointpb.Hello{InstanceId: ids.New(), Generation: 1}}})
			}
			if err == nil {
				err = act(stream)
			}
			if err != nil {
				t.Errorf("attach: %v", err)
				return
			}
		}
	})
}

// falseLogs attaches many false instances with the token of one app, which fill the memory for log lines.
func falseLogs(t *testing.T, n *nodes) {
	victim, hostile := n.deployIn("victim"), n.deployIn("hostile")
	victim.logLines(t, n)
	batch := &entrypointpb.LogBatch{} // 80 KiB: all together exceed the memory for lines
	for seq := range uint64(5) {
		batch.Lines = append(batch.Lines, &logspb.Line{Seq: seq + 1, Time: 1, Data: make([]byte, 16<<10)})
	}
	hostile.attachMany(t, n, falseInstances, func(stream entrypointpb.Entrypoint_AttachClient) error {
		err := errors.Join(stream.Send(&entrypointpb.Up{Kind: &entrypointpb.Up_Logs{Logs: batch}}), stream.Send(&entrypointpb.Up{Kind: &entrypointpb.Up_Ping{Ping: true}}))
		for pong := false; err == nil && !pong; {
			var down *entrypointpb.Down
			down, err = stream.Recv()
			pong = down.GetPong()
		}
		return err
	})
	if got := victim.countLines(t, n); got != keptLines {
		t.Errorf("%d of %d lines of the other app are left", got, keptLines)
	}
}

// unreadConfig attaches many instances that do not read a large configuration, and changes it.
func unreadConfig(t *testing.T, n *nodes) {
	hostile := n.deployIn("muted")
	change := func(value string) {
		request := &configpb.SetRequest{}
		for i := range 4 {
			request.Changes = append(request.Changes, &configpb.Change{Scope: &configpb.Scope{Project: "muted"}, Name: fmt.Sprintf("LARGE_%d", i), Value: strings.Repeat(value, 60<<10)})
		}
		if _, err := configpb.NewConfigClient(n.api.Conn()).Set(t.Context(), request); err != nil {
			t.Fatal(err)
		}
	}
	change("a")
	hostile.attachMany(t, n, mutedInstances, func(entrypointpb.Entrypoint_AttachClient) error { return nil })
	change("b")
	t.Logf("the nodes hold %d MiB", n.usage().Memory>>20)
}
