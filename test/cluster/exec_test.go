package cluster

import (
	"bytes"
	"context"
	crand "crypto/rand"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"waypoint/api/authpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/client"
	clientexec "waypoint/client/exec"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/test/must"
	"waypoint/test/testcluster"
)

// runEntrypoint runs a shell script under the real entrypoint until the test ends, and returns its output.
func runEntrypoint(t *testing.T, addrs []string, ca, token, script string) *wait.Buffer {
	t.Helper()
	cmd := exec.Command(filepath.Join(binDir, "waypoint-entrypoint"), "sh", "-c", script)
	cmd.Env = append(os.Environ(), "WAYPOINT_SERVER_ADDR="+strings.Join(addrs, ","), "WAYPOINT_SERVER_CA="+ca,
		"WAYPOINT_ENTRYPOINT_TOKEN="+token, "WAYPOINT_ENTRYPOINT_GRACE=10s")
	out := &wait.Buffer{}
	cmd.Stdout, cmd.Stderr = out, newTestWriter(t)
	must.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		late := time.AfterFunc(20*time.Second, func() { _ = cmd.Process.Kill() })
		defer late.Stop()
		_ = cmd.Wait()
	})
	return out
}

// homeOf waits until the only instance is attached to a node that is good, and
// returns both.
func homeOf(t *testing.T, c *client.Client, good func(nodeID string) bool) (instance, nodeID string) {
	t.Helper()
	eventually(t, "an attached instance", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(5*time.Second))
		defer cancel()
		reply, err := deploymentpb.NewDeploymentServiceClient(c.Conn()).ListInstances(client.WithStale(ctx), &deploymentpb.ListInstancesRequest{})
		if err != nil || len(reply.GetInstances()) != 1 {
			return false
		}
		row := reply.GetInstances()[0]
		instance, nodeID = row.GetId(), row.GetNodeId()
		return row.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED && good(nodeID)
	})
	return instance, nodeID
}

// conversation is a session whose command sends back what it is sent.
type conversation struct {
	t      *testing.T
	id     string
	to     *io.PipeWriter
	result chan error
	code   int

	mu      sync.Mutex
	sent    bytes.Buffer
	got     bytes.Buffer
	changed chan struct{} // closed when got has grown
}

// converse opens a session in an instance.
func converse(t *testing.T, c *client.Client, instance string) *conversation {
	t.Helper()
	from, to := io.Pipe()
	v := &conversation{t: t, id: ids.New(), to: to, result: make(chan error, 1), changed: make(chan struct{})}
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	go func() {
		open := &execpb.Open{SessionId: v.id, InstanceId: instance, Argv: []string{"cat"}, Stdin: true}
		code, err := clientexec.Run(ctx, execpb.NewExecClient(c.Conn()), clientexec.Config{Open: open, Stdin: from, Stdout: v})
		v.code = code
		v.result <- err
		from.CloseWithError(io.ErrClosedPipe)
	}()
	v.exchange(10)
	return v
}

// Write takes output of the command.
func (v *conversation) Write(p []byte) (int, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.got.Write(p)
	close(v.changed)
	v.changed = make(chan struct{})
	return len(p), nil
}

// exchange sends pieces and waits until each has come back.
func (v *conversation) exchange(pieces int) {
	v.t.Helper()
	for range pieces {
		data := make([]byte, 1+rand.IntN(50_000))
		_, _ = crand.Read(data) // never fails
		v.mu.Lock()
		v.sent.Write(data)
		v.mu.Unlock()
		if _, err := v.to.Write(data); err != nil {
			v.t.Fatalf("send: %v: the session has ended: %v", err, <-v.result)
		}
		v.await()
	}
}

// await waits until everything has come back.
func (v *conversation) await() {
	v.t.Helper()
	late := time.NewTimer(wait.Scaled(30 * time.Second))
	defer late.Stop()
	for {
		v.mu.Lock()
		missing, changed := v.sent.Len()-v.got.Len(), v.changed
		v.mu.Unlock()
		if missing <= 0 {
			return
		}
		select {
		case <-changed:
		case err := <-v.result:
			v.t.Fatalf("%d bytes are missing: the session has ended: %v", missing, err)
		case <-late.C:
			v.t.Fatalf("%d bytes are missing after 30 s", missing)
		}
	}
}

// during exchanges pieces while something happens, and a few after that.
func (v *conversation) during(fn func()) {
	v.t.Helper()
	over := make(chan struct{})
	go func() {
		defer close(over)
		fn()
	}()
	for happening := true; happening; {
		v.exchange(1)
		select {
		case <-over:
			happening = false
		case <-time.After(50 * time.Millisecond):
		}
	}
	v.exchange(10)
}

// end ends the command by the end of its input and looks at what it sent back.
func (v *conversation) end() {
	v.t.Helper()
	v.to.Close()
	select {
	case err := <-v.result:
		if err != nil || v.code != 0 {
			v.t.Errorf("the session ended with %d, %v", v.code, err)
		}
	case <-time.After(wait.Scaled(30 * time.Second)):
		v.t.Fatal("the session does not end")
	}
	if !bytes.Equal(v.sent.Bytes(), v.got.Bytes()) {
		v.t.Errorf("%d bytes were sent and %d others came back", v.sent.Len(), v.got.Len())
	}
}

// recorded waits until the record of a session is as it should be.
func recorded(t *testing.T, c *client.Client, id, what string, good func(*execpb.Session) bool) {
	t.Helper()
	eventually(t, what, func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(5*time.Second))
		defer cancel()
		reply, err := execpb.NewExecClient(c.Conn()).ListSessions(ctx, &execpb.ListSessionsRequest{})
		if err != nil {
			return false
		}
		i := slices.IndexFunc(reply.GetSessions(), func(s *execpb.Session) bool { return s.GetId() == id })
		return i >= 0 && good(reply.GetSessions()[i])
	})
}

// startInstanceGroup runs n agents with an instance on one of them.
func startInstanceGroup(t *testing.T, n int) *group {
	t.Helper()
	g := startGroup(t, n)
	runEntrypoint(t, g.Addrs(), g.CA, g.entrypointToken("shop"), "exec sleep 6000")
	return g
}

// addrsFrom lists the addresses of all nodes, that of the i-th first.
func (g *group) addrsFrom(i int) []string { return slices.Concat(g.Addrs()[i:], g.Addrs()[:i]) }

func (g *group) index(nodeID string) int {
	return slices.IndexFunc(g.Nodes, func(n *testcluster.Node) bool { return n.Info().NodeID == nodeID })
}

// home returns the instance and the number of its home.
func (g *group) home() (instance string, home int) {
	g.t.Helper()
	instance, nodeID := homeOf(g.t, g.dialAddrs(g.Addrs(), g.Token), func(string) bool { return true })
	return instance, g.index(nodeID)
}

// First the node leaves that the sessions are asked through, then their home.
func TestExecSessionsSurviveNodesThatLeave(t *testing.T) {
	t.Parallel()
	g := startInstanceGroup(t, 3)
	instance, home := g.home()
	front := (home + 1) % 3
	c := g.dialAddrs(g.addrsFrom(front), g.Token)
	v := converse(t, c, instance)
	other := converse(t, c, instance)
	recorded(t, c, v.id, "the session to be recorded", func(s *execpb.Session) bool { return s.GetEndedAt() == nil && s.GetArgv()[0] == "cat" })
	v.during(func() { g.Nodes[front].Stop() })
	g.restart(front)
	v.during(func() { g.Nodes[home].Stop() })
	other.exchange(10)
	recorded(t, c, v.id, "the record of the session to name another node", func(s *execpb.Session) bool {
		return s.GetEndedAt() == nil && s.GetNodeId() != g.Nodes[home].Info().NodeID
	})
	v.end()
	other.end()
	for _, id := range []string{v.id, other.id} {
		recorded(t, c, id, "the end to be recorded", func(s *execpb.Session) bool { return s.GetExit() != nil && s.GetError() == "" })
	}
}

func TestManyExecSessionsAtATimeLoseNothing(t *testing.T) {
	t.Parallel()
	g := startInstanceGroup(t, 2)
	instance, home := g.home()
	c := g.dial(1-home, g.Token)
	var sessions sync.WaitGroup
	for i := range 32 {
		sessions.Go(func() {
			bytes := 512 << 10
			if i == 0 {
				bytes = 4 << 20
			}
			open := &execpb.Open{InstanceId: instance, Argv: []string{"head", "-c", strconv.Itoa(bytes), "/dev/zero"}}
			size := counter(0)
			code, err := clientexec.Run(t.Context(), execpb.NewExecClient(c.Conn()), clientexec.Config{Open: open, Stdout: &size})
			if code != 0 || err != nil || int(size) != bytes {
				t.Errorf("a session ended with %d, %v after %d bytes", code, err, size)
			}
		})
	}
	sessions.Wait()
}

// counter counts what is written to it.
type counter int

func (c *counter) Write(p []byte) (int, error) { *c += counter(len(p)); return len(p), nil }

func TestOnlyTheTokenThatOpenedASessionResumesIt(t *testing.T) {
	t.Parallel()
	g := startInstanceGroup(t, 1)
	instance, _ := g.home()
	v := converse(t, g.dialAddrs(g.Addrs(), g.Token), instance)
	other, _ := g.newToken(authpb.TokenKind_TOKEN_KIND_USER)
	stream, err := execpb.NewExecClient(g.dialAddrs(g.Addrs(), other).Conn()).Start(g.context(time.Minute))
	must.NoError(t, err)
	open := &execpb.Open{SessionId: v.id, InstanceId: instance, Argv: []string{"cat"}, Resume: &execpb.Resume{}}
	must.NoError(t, stream.Send(&execpb.Input{Kind: &execpb.Input_Open{Open: open}}))
	if out, err := stream.Recv(); !errs.Is(err, errs.PermissionDenied) && out.GetRefused().GetKind() != errs.PermissionDenied {
		t.Errorf("another token gets %v, %v", out, err)
	}
	v.exchange(3)
	v.end()
}
