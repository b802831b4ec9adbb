package hostile

import (
	"net"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"waypoint/api/apppb"
	"waypoint/api/entrypointpb"
	"waypoint/api/logspb"
	"waypoint/client"
	"waypoint/test/must"
	"waypoint/test/sessiontest"
)

// app is an application without instances.
type app struct {
	ref   *apppb.Ref
	token string // of its deployment's entrypoints
}

// writeLogs makes the instance write lines of that many bytes in total.
func writeLogs(instance *sessiontest.Entrypoint, bytes int) {
	const size = 16 << 10
	for seq := uint64(1); bytes > 0; bytes -= 4 * size {
		batch := &entrypointpb.LogBatch{}
		for range 4 {
			batch.Lines = append(batch.Lines, &logspb.Line{Seq: seq, Time: time.Now().UnixNano(), Data: make([]byte, size)})
			seq++
		}
		instance.Send(&entrypointpb.Up{Kind: &entrypointpb.Up_Logs{Logs: batch}})
	}
}

// slowReaders follows an application's log and never reads: some clients block
// their streams, some their connections.
func (a *app) slowReaders(t *testing.T, n *nodes) {
	entrypoint, err := client.New(client.Config{Addrs: n.Addrs[:1], CA: n.CA, Token: a.token})
	must.NoError(t, err)
	defer entrypoint.Close()
	instance := sessiontest.Attach(t, entrypoint.Conn(), &entrypointpb.Hello{})
	instance.Welcome()
	ctx := metadata.AppendToOutgoingContext(t.Context(), n.bearer()...)
	for i := range 2 * nodeCount {
		api := logspb.NewLogsClient(n.plain(t, n.Addrs[i%nodeCount]))
		for range 5 {
			if _, err := api.Stream(ctx, &logspb.StreamRequest{App: a.ref, Follow: true}); err != nil {
				t.Fatal(err)
			}
		}
	}
	// project, app and workspace of an app reference in field 1, and follow.
	ref := append([]byte{0x0a, 4}, "shop\x12\x03web\x1a\x07default"...)
	request := append(append([]byte{0x0a, byte(len(ref))}, ref...), 0x20, 1)
	for i := range 6 * nodeCount {
		r := n.authenticatedHTTP2(t, n.Addrs[i%nodeCount])
		r.send(frame(frameSettings, 0, 0, []byte{0, 4, 0x7f, 0xff, 0xff, 0xff}))
		r.send(frame(8, 0, 0, []byte{0x7f, 0, 0, 0}))
		r.send(append(frame(frameHeaders, endHeaders, 3, call(methodLogs, n.bearer()...)),
			frame(frameData, endStream, 3, message(uint32(len(request)), request))...))
	}
	writeLogs(instance, 12<<20)
}

// endless is connections that the nodes have to close, and when they were opened.
type endless struct {
	begun   time.Time
	conns   map[string]*raw
	sending sync.WaitGroup
}

// endlessLimit is the longest that the nodes may keep one of them.
const endlessLimit = 40 * time.Second

func (n *nodes) beginEndless() *endless {
	e := &endless{begun: time.Now(), conns: map[string]*raw{}}
	for _, addr := range n.Addrs {
		conn, err := net.Dial("tcp", addr)
		must.NoError(n.t, err)
		n.t.Cleanup(func() { conn.Close() })
		hello := &raw{conn, n.t}
		e.conns["TLS a byte a second, "+addr] = hello
		e.trickle(hello, append([]byte{0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3}, make([]byte, 500)...))

		e.conns["nothing after TLS, "+addr] = dialTLS(n.t, addr)

		// It has made a call and does not answer pings.
		gone := n.authenticatedHTTP2(n.t, addr)
		gone.send(append(frame(frameHeaders, endHeaders, 3, call(methodHealth, n.bearer()...)), frame(frameData, endStream, 3, message(0, nil))...))
		e.conns["no answer to pings, "+addr] = gone

		headers := n.authenticatedHTTP2(n.t, addr)
		e.conns["headers a byte a second, "+addr] = headers
		e.trickle(headers, frame(frameHeaders, endHeaders, 3, call(methodConfig, n.bearer()...)))

		body := n.authenticatedHTTP2(n.t, addr)
		body.send(frame(frameHeaders, endHeaders, 3, call(methodConfig, n.bearer()...)))
		body.send(frame(frameData, 0, 3, message(1<<20, make([]byte, 100))))
		e.conns["a part of a body, "+addr] = body
	}
	for _, addr := range n.HTTPAddrs {
		header := dialProtocol(n.t, addr, "http/1.1")
		header.send([]byte("GET /healthz HTTP/1.1\r\nHost: "))
		e.conns["half of an HTTP header, "+addr] = header
	}
	return e
}

// trickle sends a byte a second until the node closes the connection.
func (e *endless) trickle(r *raw, data []byte) {
	r.SetWriteDeadline(time.Time{}) // An earlier send has set one.
	e.sending.Go(func() {
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for _, b := range data {
			select {
			case <-tick.C:
			case <-r.t.Context().Done():
				return
			}
			if _, err := r.Write([]byte{b}); err != nil {
				return
			}
		}
	})
}

func (e *endless) check(t *testing.T) {
	for name, r := range e.conns {
		// A read whose deadline has passed fails without looking at the connection, so even a closed one needs time.
		if !r.ended(max(time.Until(e.begun.Add(endlessLimit)), 5*time.Second)) {
			t.Errorf("%s: it is still open after %s", name, time.Since(e.begun).Round(time.Second))
		}
		r.Close()
	}
	e.sending.Wait()
	t.Logf("all were closed after %s", time.Since(e.begun).Round(time.Second))
}
