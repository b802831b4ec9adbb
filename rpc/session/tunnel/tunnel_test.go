package tunnel_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/api/nodepb"
	entrypoint "waypoint/entrypoint/tunnel"
	"waypoint/errs"
	"waypoint/internal/splice"
	"waypoint/internal/wait"
	"waypoint/protocol"
	"waypoint/rpc/session/tunnel"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

const patience = 10 * time.Second

// fixture is two nodes and an instance that is attached to the first one.
type fixture struct {
	t         *testing.T
	home      *node
	edge      *node
	witness   *node // It is set if the edge cannot reach the home node.
	instance  *entrypoint.Tunnels
	blocked   string                      // address that the instance cannot reach
	forgotten bool                        // the instance does not connect back
	change    func(*entrypointpb.Connect) // is called with each order before the instance gets it
}

type node struct {
	*tunnel.Tunnels
	id   string
	addr string
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t}
	f.instance = entrypoint.New(func(ctx context.Context, addr, alpn string) (splice.Conn, error) {
		if addr == f.blocked {
			return nil, errors.New("no route to host")
		}
		return dial(ctx, addr, alpn)
	}, entrypoint.Options{}, hclog.NewNullLogger())
	f.home, f.edge = f.newNode("home"), f.newNode("edge")
	return f
}

func dial(ctx context.Context, addr, alpn string) (*tls.Conn, error) {
	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true, NextProtos: []string{alpn}}}
	conn, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return conn.(*tls.Conn), nil
}

func (f *fixture) newNode(id string) *node {
	f.t.Helper()
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		Certificates: []tls.Certificate{testcert.SelfSigned(f.t, time.Hour)}, NextProtos: []string{protocol.DataALPN},
	})
	must.NoError(f.t, err)
	n := &node{id: id, addr: listener.Addr().String()}
	n.Tunnels = tunnel.New(tunnel.Config{
		NodeID: id, Addr: n.addr, Instances: f, Logger: hclog.NewNullLogger(),
		Witness: func(string) string { return "witness" },
		Ask: func(ctx context.Context, to string, req *nodepb.ConnectRequest) error {
			switch {
			case to == "witness" && f.witness != nil:
				return f.witness.Detour(ctx, instanceRow(req.GetInstanceId()), req)
			case id == "edge" && f.witness != nil:
				return errors.New("no route to host")
			}
			return f.home.Ask(req)
		},
		Dial: func(string, time.Duration) (*tls.Conn, error) {
			return dial(f.t.Context(), f.edge.addr, protocol.DataALPN)
		},
	})
	ctx, cancel := context.WithCancel(context.Background())
	ran := make(chan error, 1)
	go func() {
		ran <- n.Run(ctx, func() (*tls.Conn, func(), error) {
			conn, err := listener.Accept()
			if err != nil {
				return nil, nil, err
			}
			return conn.(*tls.Conn), func() {}, nil
		})
	}()
	f.t.Cleanup(func() {
		cancel()
		listener.Close()
		if err := <-ran; err != nil {
			f.t.Error(err)
		}
	})
	return n
}

// Connect implements tunnel.Instances.
func (f *fixture) Connect(id string, order *entrypointpb.Connect) error {
	if id != "i1" {
		return errs.New(errs.Unavailable, "not attached")
	}
	if f.change != nil {
		f.change(order)
	}
	if !f.forgotten {
		f.instance.Open(f.t.Context(), order, f.home.addr)
	}
	return nil
}

// app answers each connection with what it gets, in capitals, once its peer has ended.
func app(t *testing.T) uint32 {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				text, _ := io.ReadAll(conn) // the client checks the answer
				_, _ = io.WriteString(conn, strings.ToUpper(string(text)))
			}()
		}
	}()
	return uint32(listener.Addr().(*net.TCPAddr).Port)
}

func instanceRow(id string) *deploymentpb.Instance {
	return &deploymentpb.Instance{Id: id, NodeId: "home"}
}

// converse sends a text and returns the answer.
func converse(t *testing.T, conn net.Conn, text string) string {
	t.Helper()
	defer conn.Close()
	must.NoError(t, conn.SetDeadline(time.Now().Add(wait.Scaled(patience))))
	if _, err := io.WriteString(conn, text); err != nil {
		t.Fatal(err)
	}
	must.NoError(t, conn.(splice.Conn).CloseWrite())
	answer, err := io.ReadAll(conn)
	must.NoError(t, err)
	return string(answer)
}

func TestAnyNodeReachesThePortOfAnInstance(t *testing.T) {
	f := newFixture(t)
	port := app(t)
	f.instance.SetPort(port)
	for name, c := range map[string]struct {
		node    *node
		port    uint32
		blocked string
	}{
		"home node":                      {node: f.home, port: port},
		"another node":                   {node: f.edge, port: port},
		"the port that the app was told": {node: f.edge},
		"a node that cannot be reached":  {node: f.edge, port: port, blocked: f.edge.addr},
	} {
		t.Run(name, func(t *testing.T) {
			f.blocked = c.blocked
			conn, err := c.node.Connect(t.Context(), instanceRow("i1"), c.port)
			must.NoError(t, err)
			if got := converse(t, conn, "hello"); got != "HELLO" {
				t.Errorf("got %q", got)
			}
		})
	}
}

func TestANodeThatCannotReachTheHomeNodeAsksAnother(t *testing.T) {
	f := newFixture(t)
	f.witness = f.newNode("witness")
	f.blocked = f.edge.addr

	conn, err := f.edge.Connect(t.Context(), instanceRow("i1"), app(t))
	must.NoError(t, err)
	if got := converse(t, conn, "hello"); got != "HELLO" {
		t.Errorf("the answer is %q, want HELLO", got)
	}
}

func TestRefusedPortIsToldApartFromAnInstanceThatWasNotReached(t *testing.T) {
	f := newFixture(t)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	port := uint32(free.Addr().(*net.TCPAddr).Port)
	free.Close()
	var refused *tunnel.RefusedError
	_, err = f.edge.Connect(t.Context(), instanceRow("i1"), port)
	if !errors.As(err, &refused) || !strings.Contains(err.Error(), "connection refused") {
		t.Errorf("closed port: %v", err)
	}
	if _, err = f.edge.Connect(t.Context(), instanceRow("i2"), port); !errs.Is(err, errs.Unavailable) || errors.As(err, &refused) {
		t.Errorf("not attached: %v", err)
	}
	f.forgotten = true
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err = f.edge.Connect(ctx, instanceRow("i1"), port); !errs.Is(err, errs.Unavailable) || errors.As(err, &refused) {
		t.Errorf("no connection back: %v", err)
	}
}

func TestProbeReportsOnlyAPortThatRefuses(t *testing.T) {
	f := newFixture(t)
	reasons := make(chan string, 9)
	probe := func(port uint32) {
		t.Helper()
		f.instance.SetPort(port)
		must.NoError(t, f.home.Probe("i1", func(reason string) { reasons <- reason }))
		f.instance.Wait()
	}
	probe(app(t))
	probe(0) // a worker
	free, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	free.Close()
	probe(uint32(free.Addr().(*net.TCPAddr).Port))
	if reason := <-reasons; !strings.Contains(reason, "connection refused") || len(reasons) > 0 {
		t.Errorf("reported %q, and %d more", reason, len(reasons))
	}
	if err := f.home.Probe("i2", nil); !errs.Is(err, errs.Unavailable) {
		t.Errorf("not attached: %v", err)
	}
}

func TestStrangersAreRefused(t *testing.T) {
	f := newFixture(t)
	for name, hello := range map[string]*entrypointpb.DataHello{
		"unknown ticket":          {NodeId: "home", Ticket: make([]byte, 16)},
		"short ticket":            {NodeId: "home", Ticket: []byte("x")},
		"relay to another node":   {NodeId: "edge", Ticket: make([]byte, 16)},
		"relay to an unknown one": {NodeId: "nowhere", Ticket: make([]byte, 16)},
	} {
		conn, err := dial(t.Context(), f.home.addr, protocol.DataALPN)
		must.NoError(t, err)
		must.NoError(t, protocol.WriteDataHello(conn, hello))
		must.NoError(t, conn.SetReadDeadline(time.Now().Add(wait.Scaled(patience))))
		if _, err := conn.Read(make([]byte, 1)); err == nil || errors.Is(err, context.DeadlineExceeded) || isTimeout(err) {
			t.Errorf("%s: the connection stays open: %v", name, err)
		}
		conn.Close()
	}
}

func isTimeout(err error) bool {
	var e net.Error
	return errors.As(err, &e) && e.Timeout()
}
