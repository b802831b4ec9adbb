package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"waypoint/api/machinepb"
	"waypoint/internal/task"
	"waypoint/internal/wait"
	"waypoint/test/must"
	"waypoint/test/netns"
)

const (
	// envDir makes the test binary run a machine service with this directory.
	envDir = "WAYPOINT_TEST_MACHINE_DIR"
	// patience is how long the tests wait for anything. A lost handshake is repeated after five seconds.
	patience = time.Minute
)

func TestMain(m *testing.M) {
	dir := os.Getenv(envDir)
	if dir == "" {
		os.Exit(m.Run())
	}
	if err := runService(dir); !errors.Is(err, context.Canceled) {
		fmt.Println("the service has failed:", err)
		os.Exit(1)
	}
}

// runService runs a service until its standard input ends. The process has its own mounts, and the network of a host.
func runService(dir string) error {
	// This hides the real machine's Docker engine and the control sockets of the other services.
	if err := unix.Mount("tmpfs", "/run", "tmpfs", 0, ""); err != nil {
		return err
	}
	conn, err := grpc.NewClient("unix:"+filepath.Join(dir, "api"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	system := fakeSystem{reboot: func() error { return errors.New("this test does not reboot") }}
	cfg := Config{Dir: dir, Cluster: connection{conn}, System: system, Volumes: &fakeVolumes{}, Logger: hclog.Default()}
	linked := loadLinkedVolumes(dir)
	if linked != nil {
		cfg.Volumes = linked
	}

	s := New(cfg)
	s.reaper = printingReaper()
	if linked != nil {
		linked.service = s
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		<-s.Ready()
		fmt.Println("ready")
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	return s.Run(ctx)
}

// namespace is a network namespace from which a test calls ports.
type namespace struct {
	*netns.Namespace
	t *testing.T
}

func newNamespace(t *testing.T) *namespace { return &namespace{netns.New(t), t} }

// host is a machine on a test's link. Host n has the addresses 192.0.2.n, 2001:db8::n and, in the mesh, 10.197.0.n.
type host struct {
	*namespace
	machinepb.UnimplementedMachineServiceServer
	number  int
	dir     string
	cluster *fakeCluster
	log     wait.Buffer
	stop    func() // stops the service

	// The cluster's mutex guards these fields.
	facts    *machinepb.Facts
	drain    *machinepb.Drain
	deposed  bool
	down     bool
	isolated bool
	// movedTo is the host's number in its address on the link, if that has changed.
	movedTo int
}

// fakeCluster stands in for the servers.
type fakeCluster struct {
	t    *testing.T
	link *namespace

	mu       sync.Mutex
	settings *machinepb.Settings
	hosts    []*host // the registered ones
	refusal  error   // the answer to all calls, if it is set
}

func newCluster(t *testing.T, network machinepb.Network) *fakeCluster {
	c := &fakeCluster{t: t, link: newNamespace(t), settings: meshWish().GetSettings()}
	c.settings.Network = network
	c.link.Sh("ip link add lan up type bridge")
	return c
}

// change changes the cluster's state.
func (c *fakeCluster) change(fn func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fn()
}

// connect adds a host to the link, without a service.
func (c *fakeCluster) connect(number int) *host {
	h := &host{namespace: newNamespace(c.t), number: number, cluster: c}
	c.link.Plug(h.name(), h.Namespace)
	c.link.Sh("ip link set %s master lan", h.name())
	h.Sh("ip link set lo up; ip link set eth0 up mtu 1400; ip address add 192.0.2.%[1]d/24 dev eth0; "+
		"ip address add 2001:db8::%[1]d/64 dev eth0 nodad", number)
	return h
}

// register adds a machine to the link and to the cluster. It does not start its service.
func (c *fakeCluster) register(number int) *host {
	h := c.connect(number)
	var err error
	h.dir, err = os.MkdirTemp("", "machine") // The path of a socket must be short.
	must.NoError(c.t, err)
	listener, err := net.Listen("unix", filepath.Join(h.dir, "api"))
	must.NoError(c.t, err)
	server := grpc.NewServer()
	machinepb.RegisterMachineServiceServer(server, h)
	go server.Serve(listener)
	c.t.Cleanup(func() {
		server.Stop()
		os.RemoveAll(h.dir)
		if c.t.Failed() {
			c.t.Logf("the log of %s:\n%s", h.name(), h.log.String())
		}
	})
	c.change(func() { c.hosts = append(c.hosts, h) })
	return h
}

func (h *host) name() string     { return fmt.Sprint("m", h.number) }
func (h *host) addr() string     { return fmt.Sprint("192.0.2.", cmp.Or(h.movedTo, h.number)) }
func (h *host) addr6() string    { return fmt.Sprint("2001:db8::", h.number) }
func (h *host) meshAddr() string { return fmt.Sprint("10.197.0.", h.number) }

// start starts the host's service, and waits until it is ready.
func (h *host) start() {
	h.t.Helper()
	starts := strings.Count(h.log.String(), "ready\n")
	self, err := os.Executable()
	must.NoError(h.t, err)
	cmd := exec.Command(self)
	// Without this option, the race detector makes a process sleep for a second before it exits.
	cmd.Env = append(os.Environ(), envDir+"="+h.dir, "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin", "GORACE=atexit_sleep_ms=0")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	cmd.Stdout, cmd.Stderr = &h.log, &h.log
	input, err := cmd.StdinPipe()
	must.NoError(h.t, err)
	must.NoError(h.t, h.Do(cmd.Start))
	h.stop = sync.OnceFunc(func() {
		input.Close()
		kill := time.AfterFunc(patience, func() { _ = cmd.Process.Kill() })
		_ = cmd.Wait() // A failure is in the log.
		if !kill.Stop() || strings.Contains(h.log.String(), "the service has failed") {
			h.t.Errorf("the service of %s has not stopped in order", h.name())
		}
	})
	h.t.Cleanup(h.stop)
	wait.For(h.t, patience, "the start of "+h.name(), func() bool { return strings.Count(h.log.String(), "ready\n") > starts })
}

// await waits until the host's last report is as wanted.
func (h *host) await(what string, isWanted func(*machinepb.Facts) bool) {
	h.t.Helper()
	wait.For(h.t, patience, what+" on "+h.name(), func() bool {
		h.cluster.mu.Lock()
		defer h.cluster.mu.Unlock()
		return h.facts != nil && isWanted(h.facts)
	})
}

// awaitPeers waits until the host reports no problem, and so many peers.
func (h *host) awaitPeers(n int) {
	h.t.Helper()
	h.await("the mesh", func(f *machinepb.Facts) bool { return f.GetProblem() == "" && len(f.GetMeshPeers()) == n })
}

// Report implements the machine service's API for this host's token.
func (h *host) Report(_ context.Context, request *machinepb.ReportRequest) (*machinepb.ReportResponse, error) {
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	if h.cluster.refusal == nil {
		h.facts = request.GetFacts()
	}
	return &machinepb.ReportResponse{}, h.cluster.refusal
}

// Watch implements the machine service's API for this host's token.
func (h *host) Watch(_ *machinepb.WatchRequest, stream grpc.ServerStreamingServer[machinepb.WatchResponse]) error {
	var sent *machinepb.WatchResponse
	for task.Sleep(stream.Context(), 50*time.Millisecond) == nil {
		wish, err := h.wish()
		if err != nil {
			return err
		}
		answer := wish
		if proto.Equal(wish, sent) {
			answer = &machinepb.WatchResponse{Heartbeat: true}
		}
		if err := stream.Send(answer); err != nil {
			return err
		}
		sent = wish
	}
	return nil
}

func (h *host) wish() (*machinepb.WatchResponse, error) {
	c := h.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	own := &machinepb.Machine{Name: h.name(), Addr: h.addr(), MeshAddr: h.meshAddr(), Drain: h.drain}
	wish := &machinepb.WatchResponse{Machine: own, Settings: c.settings}
	for _, other := range c.hosts {
		if other != h {
			peer := &machinepb.Peer{Name: other.name(), Addr: other.addr(), MeshAddr: other.meshAddr(), PublicKey: other.facts.GetPublicKey()}
			peer.Deposed = other.deposed
			peer.Down = other.down
			peer.Isolated = other.isolated
			peer.StoreKey = other.facts.GetStore().GetKey()
			wish.Peers = append(wish.Peers, peer)
		}
	}
	return proto.CloneOf(wish), c.refusal
}

// port is a port of all addresses of a host, such as {"tcp", "2377"}.
type port struct{ network, number string }

func swarmPorts() []port {
	return []port{{"tcp", "2377"}, {"tcp", "7946"}, {"udp", "7946"}, {"udp", "4789"}}
}

// otherPort is a port that the rules leave alone.
func otherPort() port { return port{"tcp", "9701"} }

// echo answers at the swarm's ports and at the other port with what it gets.
func (h *host) echo() {
	h.t.Helper()
	for _, p := range append(swarmPorts(), otherPort()) {
		must.NoError(h.t, h.Do(func() error {
			if p.network == "udp" {
				return h.echoPackets(p)
			}
			return h.echoStreams(p)
		}))
	}
}

func (h *host) echoPackets(p port) error {
	socket, err := net.ListenPacket("udp", ":"+p.number)
	if err != nil {
		return err
	}
	h.t.Cleanup(func() { socket.Close() })
	go func() {
		packet := make([]byte, 100)
		for {
			n, from, err := socket.ReadFrom(packet)
			if err != nil {
				return
			}
			_, _ = socket.WriteTo(packet[:n], from)
		}
	}()
	return nil
}

func (h *host) echoStreams(p port) error {
	listener, err := net.Listen("tcp", ":"+p.number)
	if err != nil {
		return err
	}
	h.t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				_, _ = io.Copy(conn, conn)
			}()
		}
	}()
	return nil
}

// probeTime is how long a port must be silent to count as closed.
const probeTime = 300 * time.Millisecond

func (n *namespace) dial(addr string, p port, timeout time.Duration) (conn net.Conn, err error) {
	err = n.Do(func() error {
		conn, err = net.DialTimeout(p.network, net.JoinHostPort(addr, p.number), timeout)
		return err
	})
	return conn, err
}

// reaches reports whether a port answers in time.
func (n *namespace) reaches(addr string, p port, timeout time.Duration) bool {
	conn, err := n.dial(addr, p, timeout)
	if err != nil {
		return false
	}
	defer conn.Close()
	return exchange(conn, "hello", timeout) == nil
}

// exchange sends a text, and expects it back.
func exchange(conn net.Conn, text string, timeout time.Duration) error {
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	go io.WriteString(conn, text)
	answer := make([]byte, len(text))
	if _, err := io.ReadFull(conn, answer); err != nil {
		return err
	}
	if string(answer) != text {
		return errors.New("the answer differs")
	}
	return nil
}

// wantOpen waits until the ports of an address answer.
func (n *namespace) wantOpen(addr string, ports ...port) {
	n.t.Helper()
	for _, p := range ports {
		timeout := time.Duration(0)
		wait.For(n.t, patience, fmt.Sprint("an answer from ", addr, p), func() bool {
			timeout += probeTime // A busy machine needs longer.
			return n.reaches(addr, p, timeout)
		})
	}
}

// wantClosed checks that the ports of the addresses do not answer.
func (n *namespace) wantClosed(ports []port, addrs ...string) {
	n.t.Helper()
	var probes sync.WaitGroup
	for _, addr := range addrs {
		for _, p := range ports {
			probes.Go(func() {
				if n.reaches(addr, p, probeTime) {
					n.t.Errorf("%v is open at %s", p, addr)
				}
			})
		}
	}
	probes.Wait()
}
