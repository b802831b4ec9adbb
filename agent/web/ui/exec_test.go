package ui

import (
	"cmp"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
	"google.golang.org/grpc"

	"waypoint/api/authpb"
	"waypoint/api/execpb"
	"waypoint/test/must"
)

// instance is the other end of sessions, which the test plays.
type instance struct {
	execpb.UnimplementedExecServer
	streams chan execpb.Exec_StartServer
	ended   chan struct{} // ends the stream
}

func newInstance() *instance {
	return &instance{streams: make(chan execpb.Exec_StartServer), ended: make(chan struct{})}
}

func (i *instance) register(r grpc.ServiceRegistrar) { execpb.RegisterExecServer(r, i) }

func (i *instance) Start(stream execpb.Exec_StartServer) error {
	i.streams <- stream
	select {
	case <-i.ended:
	case <-stream.Context().Done():
	}
	return nil
}

// session opens a session as the page's script does. It returns both ends of it.
func (i *instance) session(t *testing.T, b *browser, open map[string]any, input uint64) (*tabConn, execpb.Exec_StartServer, *execpb.Open) {
	t.Helper()
	page := b.open("/p/shop/web/exec", map[string]any{"open": open})
	stream := <-i.streams
	first, err := stream.Recv()
	must.NoError(t, err)
	must.NoError(t, stream.Send(&execpb.Output{Kind: &execpb.Output_Opened{Opened: &execpb.Opened{SessionId: "S", InstanceId: "I", StdinOffset: input}}}))
	return page, stream, first.GetOpen()
}

func TestShellPassesInputOutputAndExitCode(t *testing.T) {
	i := newInstance()
	b := newBrowser(t, authpb.Role_ROLE_DEVELOPER, i.register)
	page, stream, open := i.session(t, b, map[string]any{"command": "sh -l", "size": map[string]int{"rows": 24, "columns": 80}}, 0)
	if len(open.GetArgv()) != 2 || open.GetSize().GetColumns() != 80 || open.GetResume() != nil {
		t.Errorf("opened with %v", open)
	}
	equal(t, page.next(), `{"session":"S","instance":"I","input":0}`)
	for at, text := range []string{"l", "s"} {
		must.NoError(t, page.Write(page.ctx, websocket.MessageBinary, []byte(text)))
		in, err := stream.Recv()
		must.NoError(t, err)
		if string(in.GetStdin()) != text || in.GetOffset() != uint64(at) {
			t.Errorf("input %d is %v", at, in)
		}
	}
	must.NoError(t, stream.Send(&execpb.Output{Kind: &execpb.Output_Stdout{Stdout: []byte("files")}}))
	equal(t, page.next(), "files")
	must.NoError(t, stream.Send(&execpb.Output{Kind: &execpb.Output_Exit{Exit: &execpb.Exit{Code: 3}}}))
	equal(t, page.next(), `{"exit":3}`)
	must.NoError(t, wsjson.Write(page.ctx, page.Conn, map[string]any{"ack": map[string]any{"stdout": 5, "exit": true}}))
	in, err := stream.Recv()
	must.NoError(t, err)
	if !in.GetAck().GetExit() || in.GetAck().GetStdout() != 5 {
		t.Errorf("acknowledged with %v", in)
	}
}

func TestShellGoesOnAtTheOffsetsOfThePage(t *testing.T) {
	i := newInstance()
	b := newBrowser(t, authpb.Role_ROLE_DEVELOPER, i.register)
	page, stream, open := i.session(t, b, map[string]any{"session": "S", "instance": "I", "command": "sh", "output": 4}, 7)
	if open.GetSessionId() != "S" || open.GetResume().GetStdout() != 4 {
		t.Errorf("opened with %v", open)
	}
	equal(t, page.next(), `{"session":"S","instance":"I","input":7}`)
	must.NoError(t, stream.Send(&execpb.Output{Offset: 2, Kind: &execpb.Output_Stdout{Stdout: []byte("cdef")}}))
	equal(t, page.next(), "ef")
}

func TestSilentConnectionsDoNotCutAShell(t *testing.T) {
	i := newInstance()
	b := newBrowser(t, authpb.Role_ROLE_DEVELOPER, i.register)
	page, stream, _ := i.session(t, b, map[string]any{"command": "sh"}, 0)
	page.next()
	var first net.Conn
	for range maxConns + 1 {
		conn, err := net.Dial("tcp", strings.TrimPrefix(b.address, "http://"))
		must.NoError(t, err)
		defer conn.Close()
		first = cmp.Or(first, conn)
	}
	if _, err := first.Read(make([]byte, 1)); err == nil { // until a newer one replaces it
		t.Error("a silent connection gets an answer")
	}
	must.NoError(t, stream.Send(&execpb.Output{Kind: &execpb.Output_Stdout{Stdout: []byte("still here")}}))
	equal(t, page.next(), "still here")
}

func TestALostStreamEndsThePagesConnection(t *testing.T) {
	i := newInstance()
	b := newBrowser(t, authpb.Role_ROLE_DEVELOPER, i.register)
	page, _, _ := i.session(t, b, map[string]any{"command": "sh"}, 0)
	page.next()
	close(i.ended)
	for err := error(nil); err == nil; { // until the script knows that it has to connect again
		_, _, err = page.Read(page.ctx)
	}
	must.NoError(t, page.ctx.Err())
}

func TestOnlyLeavingThePageEndsTheCommand(t *testing.T) {
	i := newInstance()
	b := newBrowser(t, authpb.Role_ROLE_DEVELOPER, i.register)
	page, stream, _ := i.session(t, b, map[string]any{"command": "sh"}, 0)
	page.next()
	go page.Close(websocket.StatusGoingAway, "")
	in, err := stream.Recv()
	if !in.GetClose() {
		t.Errorf("the page was left, and the instance got %v, %v", in, err)
	}
	page, stream, _ = i.session(t, b, map[string]any{"command": "sh"}, 0)
	page.next()
	page.CloseNow()
	if in, err := stream.Recv(); err == nil {
		t.Errorf("the connection was lost, and the instance got %v", in)
	}
}

func TestShellPage(t *testing.T) {
	answer := newBrowser(t, authpb.Role_ROLE_DEVELOPER, newInstance().register).get("/p/shop/web/exec")
	text, err := io.ReadAll(answer.Body)
	must.NoError(t, err)
	_, rest, _ := strings.Cut(answer.Header.Get("Content-Security-Policy"), "'nonce-")
	nonce, _, _ := strings.Cut(rest, "'")
	if nonce == "" || !strings.Contains(string(text), `nonce="`+nonce+`"`) {
		t.Errorf("the page lacks the nonce %q of its policy", nonce)
	}
	if answer := newBrowser(t, authpb.Role_ROLE_VIEWER, newInstance().register).get("/p/shop/web/exec"); answer.StatusCode != http.StatusForbidden {
		t.Errorf("a viewer gets %s", answer.Status)
	}
}
