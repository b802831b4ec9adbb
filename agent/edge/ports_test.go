package edge

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pires/go-proxyproto"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/portpb"
	"waypoint/api/projectpb"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/test/loopback"
	"waypoint/test/must"
)

// publishedPort is the port of the app. Each test has a loopback address of its own for it.
const publishedPort = 2222

// portCluster is a cluster whose edge also takes the TCP ports of apps.
type portCluster struct {
	*cluster
	ports *Ports
	addr  string
}

func newPortCluster(t *testing.T, change func(*Config)) *portCluster {
	host, _, _ := net.SplitHostPort(loopback.AnyPort())
	c := &portCluster{cluster: newCluster(t, change), addr: fmt.Sprintf("%s:%d", host, publishedPort)}
	c.changeRange(false)
	c.ports = NewPorts(c.edge, PortsConfig{
		Host: host,
		Connect: func(ctx context.Context, instance *deploymentpb.Instance, _ uint32) (net.Conn, error) {
			return c.connect(ctx, instance, 0)
		},
		Report: func(ctx context.Context, results []*commandpb.PortResult) error {
			kind := &commandpb.Command_PortsReport{PortsReport: &commandpb.PortsReport{NodeId: c.NodeID, Ports: results}}
			_, err := c.Apply(ctx, &commandpb.Command{RequestId: ids.New(), TokenId: commandpb.NodeTokenID(c.NodeID), Kind: kind})
			return err
		},
	})
	c.edge.cfg.NodeID = c.NodeID
	ended := make(chan error, 1)
	go func() { ended <- c.ports.Run(t.Context()) }()
	t.Cleanup(func() { must.NoError(t, <-ended) })
	return c
}

func (c *portCluster) changeRange(closes bool) {
	ranges := []*portpb.Range{{Protocol: deploymentpb.TCP, First: publishedPort, Last: publishedPort}}
	change := &commandpb.PortRangesChange{Change: &portpb.ChangeRangesRequest{Ranges: ranges, Close: closes}}
	c.Do(&commandpb.Command_PortRangesChange{PortRangesChange: change})
}

// deployPort records a deployment with the port, and returns what the server reports about it.
func (c *portCluster) deployPort(id string, spec *deploymentpb.PortSpec) (problem string) {
	c.t.Helper()
	spec.Protocol, spec.Published = deploymentpb.TCP, publishedPort
	d := &deploymentpb.Deployment{Id: id, App: web, Entrypoint: true, Instances: 1, Ports: []*deploymentpb.PortSpec{spec}}
	c.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{Deployment: d, Token: &authpb.Token{Id: ids.New()}}})
	c.Do(&commandpb.Command_DeploymentFinish{DeploymentFinish: &commandpb.DeploymentFinish{Id: id}})
	wait.For(c.t, limit, "a report", func() bool { return c.listener() != nil })
	return c.listener().GetError()
}

func (c *portCluster) listener() *portpb.Listener {
	return c.Store.Read().PortClaim(deploymentpb.TCP, publishedPort).Listener(c.NodeID)
}

// greeter starts an instance that first says its name, and answers with all that it has got once the client has ended.
func (c *portCluster) greeter(id, deployment, machine string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(c.t, err)
	c.t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				fmt.Fprintln(conn, id)
				text, _ := io.ReadAll(conn)
				_, _ = conn.Write(text)
			}()
		}
	}()
	c.reachable(id, listener.Addr().String())
	c.attach(&deploymentpb.Instance{Id: id, DeploymentId: deployment, ChildPid: 1, Machine: machine})
}

// serve releases a deployment with the port and the instance i1 on the machine a.
func (c *portCluster) serve(spec *deploymentpb.PortSpec) {
	c.deployPort("d1", spec)
	c.greeter("i1", "d1", "a")
	c.release("d1")
}

// caller is a client of the port. If it could not connect, its reads fail.
type caller struct {
	*bufio.Reader
	conn *net.TCPConn
	t    testing.TB
}

func (c *portCluster) callFrom(source string) caller {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}}
	conn, err := dialer.Dial("tcp", c.addr)
	if err != nil {
		return caller{Reader: bufio.NewReader(readerFunc(func([]byte) (int, error) { return 0, err })), t: c.t}
	}
	c.t.Cleanup(func() { conn.Close() })
	must.NoError(c.t, conn.SetDeadline(time.Now().Add(wait.Scaled(limit))))
	return caller{bufio.NewReader(conn), conn.(*net.TCPConn), c.t}
}

func (c *portCluster) call() caller { return c.callFrom("127.0.0.1") }

func (c caller) hears(want string) {
	c.t.Helper()
	if got, err := c.ReadString('\n'); got != want+"\n" {
		c.t.Fatalf("the client has got %q, want %q: %v", got, want, err)
	}
}

func (c caller) hearsNothing() {
	c.t.Helper()
	must.NoError(c.t, c.conn.SetReadDeadline(time.Now().Add(50*time.Millisecond)))
	if got, err := c.Peek(1); !errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Fatalf("the client has got %q: %v", got, err)
	}
	must.NoError(c.t, c.conn.SetReadDeadline(time.Now().Add(wait.Scaled(limit))))
}

func (c caller) fails(want error) {
	c.t.Helper()
	if got, err := io.ReadAll(c); len(got) > 0 || !errors.Is(err, want) {
		c.t.Fatalf("the client has got %q and %v, want %v", got, err, want)
	}
}

// finish sends a text, closes its own direction, and returns the answer.
func (c caller) finish(text string) string {
	c.t.Helper()
	_, err := io.WriteString(c.conn, text)
	must.NoError(c.t, errors.Join(err, c.conn.CloseWrite()))
	answer, err := io.ReadAll(c)
	must.NoError(c.t, err)
	return string(answer)
}

func TestConnectionsFollowReleases(t *testing.T) {
	c := newPortCluster(t, nil)
	c.deployPort("d1", &deploymentpb.PortSpec{})
	early := c.call()
	c.greeter("i1", "d1", "a")
	early.hearsNothing()
	c.release("d1")
	early.hears("i1")

	c.deployPort("d2", &deploymentpb.PortSpec{})
	c.attach(&deploymentpb.Instance{Id: "i2", DeploymentId: "d2", ChildPid: 1}) // It has not opened its port.
	c.release("d2")
	late := c.call()
	late.hearsNothing()
	c.greeter("i2", "d2", "a")
	late.hears("i2")
	if long := strings.Repeat("x", 1<<20); early.finish(long) != long {
		t.Error("the old version has not answered after the client's end")
	}
	const want = `waypoint_port_connections_total{app="web",port="2222",project="shop",workspace="default"} 2`
	if got := c.metrics(); !strings.Contains(got, want) {
		t.Errorf("%s is missing in\n%s", want, got)
	}

	c.changeRange(true)
	late.fails(syscall.ECONNRESET)
	c.call().fails(syscall.ECONNREFUSED)
}

func TestAConnectionWaitsOnlySoLong(t *testing.T) {
	c := newPortCluster(t, func(cfg *Config) { cfg.Wait = 20 * time.Millisecond })
	c.deployPort("d1", &deploymentpb.PortSpec{})
	c.call().fails(syscall.ECONNRESET)
}

func TestThePortOfATrialAdmitsNobody(t *testing.T) {
	c := newPortCluster(t, nil)
	c.serve(&deploymentpb.PortSpec{})
	c.call().hears("i1")
	rpctest.Put(c.Fixture, &projectpb.Fork{Project: web.GetProject(), Workspace: web.GetWorkspace(), InternalNetworks: true})
	c.call().fails(syscall.ECONNRESET)
}

func TestAppsLearnWhoTheAllowedClientIs(t *testing.T) {
	c := newPortCluster(t, func(cfg *Config) { cfg.Proxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.9/32")} })
	c.serve(&deploymentpb.PortSpec{ProxyProtocol: true, Allow: []string{"127.0.0.2", "192.0.2.0/24"}})
	c.call().fails(syscall.ECONNRESET)

	proxied := c.callFrom("127.0.0.9")
	fmt.Fprint(proxied.conn, "PROXY TCP4 192.0.2.7 192.0.2.1 1000 2222\r\n")
	for want, client := range map[string]caller{"127.0.0.2": c.callFrom("127.0.0.2"), "192.0.2.7": proxied} {
		client.hears("i1")
		got := bufio.NewReader(strings.NewReader(client.finish("hello")))
		header, err := proxyproto.Read(got)
		must.NoError(t, err)
		rest, _ := io.ReadAll(got)
		if addrOf(header.SourceAddr).String() != want || string(rest) != "hello" {
			t.Errorf("the app has got %v and %q from %s", header, rest, want)
		}
	}
}

func TestOneClientCannotTakeAllConnections(t *testing.T) {
	c := newPortCluster(t, nil)
	c.ports.limits.total = maxConnsPerClient + 2
	c.serve(&deploymentpb.PortSpec{})
	for range maxConnsPerClient {
		c.call().hears("i1")
	}
	c.call().fails(syscall.ECONNRESET)
	c.callFrom("127.0.0.2").hears("i1")
}

func TestAPortThatIsInUseIsReported(t *testing.T) {
	c := newPortCluster(t, nil)
	other, err := net.Listen("tcp", c.addr)
	must.NoError(t, err)
	defer other.Close()
	if got := c.deployPort("d1", &deploymentpb.PortSpec{}); got != "address already in use" {
		t.Errorf("the report is %q", got)
	}
	other.Close()
	wait.For(t, limit, "the port", func() bool { return c.listener().GetError() == "" })
}

func TestAStoppingServerFinishesItsConnections(t *testing.T) {
	c := newPortCluster(t, nil)
	c.serve(&deploymentpb.PortSpec{})
	client := c.call()
	client.hears("i1")
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		c.ports.Shutdown(t.Context())
	}()
	wait.For(t, limit, "a closed port", func() bool {
		conn, err := net.Dial("tcp", c.addr)
		if err == nil {
			conn.Close()
		}
		return err != nil
	})
	if got := client.finish("bye"); got != "bye" {
		t.Errorf("the answer is %q", got)
	}
	<-stopped
}

func TestWhatAnAppSendsWaitsForCopies(t *testing.T) {
	questions := make(writers, 10)
	c := newPortCluster(t, func(cfg *Config) { cfg.Confirm = questions.confirm })
	c.Machine("a", "192.0.2.1")
	c.Machine("b", "192.0.2.2")
	c.putVolume("data", nil)
	c.serve(&deploymentpb.PortSpec{})
	first := c.call()
	asked := <-questions
	first.hearsNothing()
	asked.answer <- nil
	first.hears("i1")

	t.Log("an answer that no copy has confirmed is lost with its machine")
	fmt.Fprint(first.conn, "saved")
	must.NoError(t, first.conn.CloseWrite())
	<-questions
	c.putVolume("data", beginHandover(copiespb.Handover_REASON_TAKEOVER))
	c.putVolume("data", deposeWriter)
	first.fails(syscall.ECONNRESET)

	t.Log("a client that comes during the takeover waits")
	second := c.call()
	second.hearsNothing()
	c.putVolume("data", activateOnB)
	c.greeter("i2", "d1", "b")
	(<-questions).answer <- nil
	second.hears("i2")
}

func TestAnOpenConnectionWaitsForAVolumeThatAppears(t *testing.T) {
	questions := make(writers, 10)
	c := newPortCluster(t, func(cfg *Config) { cfg.Confirm = questions.confirm })
	c.Machine("a", "192.0.2.1")
	c.serve(&deploymentpb.PortSpec{})
	client := c.call()
	client.hears("i1")
	c.putVolume("data", restore)
	fmt.Fprint(client.conn, "saved")
	must.NoError(t, client.conn.CloseWrite())
	client.fails(syscall.ECONNRESET)
}
