package deadconn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"waypoint/internal/wait"
	"waypoint/test/must"
	"waypoint/test/netns"
)

const patience = 30 * time.Second

// network is a link with the container of an app. Container n has the addresses 192.0.2.n and 2001:db8::n. Those from
// 192.0.2.128 on are outside of the app's subnets.
type network struct {
	t         *testing.T
	link, app *netns.Namespace
	plugs     int
}

func newNetwork(t *testing.T) *network {
	n := &network{t: t, link: netns.New(t)}
	n.link.Sh("ip link add lan up type bridge")
	n.app = n.add(1)
	return n
}

func (n *network) add(number int) *netns.Namespace {
	c := netns.New(n.t)
	n.plugs++
	n.link.Plug(fmt.Sprint("c", n.plugs), c)
	n.link.Sh("ip link set c%d master lan", n.plugs)
	c.Sh(`ip link set lo up; ip link set eth0 up address 02:00:00:00:00:%02[1]x
		ip address add 192.0.2.%[1]d/24 dev eth0; ip address add 2001:db8::%[1]d/64 dev eth0 nodad`, number)
	return c
}

// server is a container that listens on port 7000.
type server struct {
	*netns.Namespace
	listener net.Listener
}

func (n *network) listen(c *netns.Namespace) server {
	s := server{Namespace: c}
	must.NoError(n.t, c.Do(func() (err error) {
		config := net.ListenConfig{KeepAlive: -1}
		config.SetMultipathTCP(false)
		s.listener, err = config.Listen(n.t.Context(), "tcp", ":7000")
		return err
	}))
	n.t.Cleanup(func() { s.listener.Close() })
	return s
}

// lose makes a container silent. ARP goes on, as it does in an overlay network.
func (s server) lose() {
	s.Sh("nft 'table inet off { chain in { type filter hook input priority 0; meta l4proto tcp drop; }; }'")
}

// connection has both ends of a connection.
type connection struct{ near, far net.Conn }

// connect opens a connection without keepalives.
func (n *network) connect(from *netns.Namespace, addr string, to server) connection {
	n.t.Helper()
	var c connection
	must.NoError(n.t, from.Do(func() (err error) {
		dialer := net.Dialer{KeepAlive: -1, Timeout: patience}
		c.near, err = dialer.Dial("tcp", net.JoinHostPort(addr, "7000"))
		return err
	}))
	n.t.Cleanup(func() { c.near.Close() })
	var err error
	c.far, err = to.listener.Accept()
	must.NoError(n.t, err)
	n.t.Cleanup(func() { c.far.Close() })
	from.Share(rawOf(n.t, c.near))
	to.Share(rawOf(n.t, c.far))
	return c
}

func rawOf(t *testing.T, conn net.Conn) syscall.RawConn {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	must.NoError(t, err)
	return raw
}

// beginConnect returns a socket of the app that has sent its first packet to a container.
func (n *network) beginConnect(number byte) *os.File {
	var fd int
	must.NoError(n.t, n.app.Do(func() (err error) {
		fd, err = unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		return err
	}))
	err := unix.Connect(fd, &unix.SockaddrInet4{Addr: [4]byte{192, 0, 2, number}, Port: 7000})
	if !errors.Is(err, unix.EINPROGRESS) {
		n.t.Fatalf("connect: %v", err)
	}
	file := os.NewFile(uintptr(fd), "socket")
	n.t.Cleanup(func() { file.Close() })
	raw, err := file.SyscallConn()
	must.NoError(n.t, err)
	n.app.Share(raw)
	return file
}

// reap runs an alerted reaper for the app until the test ends.
func (n *network) reap(destroy func(string, socket) error) {
	subnets := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/25"), netip.MustParsePrefix("2001:db8::/64")}
	namespaces := []Namespace{{Name: "ended", Path: n.t.TempDir() + "/gone"}, {Name: "app", Path: n.app.Path(), Subnets: subnets}}
	r := New(Config{
		Namespaces: func(context.Context) ([]Namespace, error) { return namespaces, nil },
		Timing: Timing{
			Interval: 100 * time.Millisecond, Span: time.Hour,
			Silence: time.Second, Connect: time.Second, Idle: time.Second, Probe: time.Second,
		},
		Logger: hclog.New(&hclog.LoggerOptions{Output: n.t.Output()}),
	})
	r.destroy = destroy
	r.Alert()
	var running sync.WaitGroup
	running.Go(func() { _ = r.Run(n.t.Context()) }) // It returns the error of the context.
	n.t.Cleanup(running.Wait)
}

type reader interface {
	io.Reader
	SetReadDeadline(time.Time) error
}

// wantFailures waits in a read on each connection, which must fail with an error.
func wantFailures(t *testing.T, want error, conns map[string]reader) {
	var reads sync.WaitGroup
	for name, conn := range conns {
		must.NoError(t, conn.SetReadDeadline(time.Now().Add(wait.Scaled(patience))))
		reads.Go(func() {
			if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, want) {
				t.Errorf("%s: the read has ended with %v, want %v", name, err, want)
			}
		})
	}
	reads.Wait()
}

func wantWorking(t *testing.T, conns map[string]connection) {
	for name, c := range conns {
		must.NoError(t, c.near.SetReadDeadline(time.Now().Add(wait.Scaled(patience))))
		_, writeErr := io.WriteString(c.far, "x")
		_, readErr := c.near.Read(make([]byte, 1))
		if err := errors.Join(writeErr, readErr); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOnlyDeadConnectionsAreDestroyed(t *testing.T) {
	t.Parallel()
	n := newNetwork(t)
	n.connect(n.app, "192.0.2.9", n.listen(n.add(9)))
	sockets, err := listSockets(n.app.Path())
	must.NoError(t, err)
	if errors.Is(destroy(n.app.Path(), sockets[0]), unix.EOPNOTSUPP) {
		t.Skip("this kernel lacks CONFIG_INET_DIAG_DESTROY")
	}
	testLoss(n, destroy, unix.ECONNABORTED)
}

func TestDeadConnectionsEndOnAKernelThatCannotDestroySockets(t *testing.T) {
	t.Parallel()
	testLoss(newNetwork(t), func(string, socket) error { return unix.EOPNOTSUPP }, unix.ECONNRESET)
}

func testLoss(n *network, destroy func(string, socket) error, want error) {
	t := n.t
	lost, living, outside := n.listen(n.add(2)), n.listen(n.add(3)), n.listen(n.add(200))
	n.add(4).Sh(`echo 1 >/proc/sys/net/ipv4/ip_forward; nft 'table ip balancer {
		chain in { type nat hook prerouting priority -100; tcp dport 7000 dnat to numgen inc mod 2 map { 0: 192.0.2.2, 1: 192.0.2.3 }; }
		chain out { type nat hook postrouting priority 100; masquerade; }
	}'`)
	busy := n.connect(n.app, "192.0.2.2", lost).near
	dead := map[string]reader{
		"busy":                      busy,
		"idle":                      n.connect(n.app, "192.0.2.2", lost).near,
		"over IPv6":                 n.connect(n.app, "2001:db8::2", lost).near,
		"through a virtual address": n.connect(n.app, "192.0.2.4", lost).near,
		"accepted":                  n.connect(lost.Namespace, "192.0.2.1", n.listen(n.app)).far,
	}
	unread := n.connect(n.app, "192.0.2.3", living)
	healthy := map[string]connection{
		"idle":                             n.connect(n.app, "192.0.2.3", living),
		"through the same virtual address": n.connect(n.app, "192.0.2.4", living),
		"to an app that does not read":     unread,
		"to the outside":                   n.connect(n.app, "192.0.2.200", outside),
	}
	must.NoError(t, unread.near.SetWriteDeadline(time.Now().Add(200*time.Millisecond)))
	if _, err := unread.near.Write(make([]byte, 32<<20)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("fill the connection: %v", err)
	}

	outside.lose()
	lost.lose()
	n.reap(destroy)
	_, err := io.WriteString(busy, "query")
	must.NoError(t, err)
	wantFailures(t, want, dead)
	wantFailures(t, want, map[string]reader{"begun after the loss": n.beginConnect(2)})
	wantWorking(t, healthy)
}

func TestAReusedAddressKeepsOnlyItsNewConnections(t *testing.T) {
	t.Parallel()
	n := newNetwork(t)
	lost := n.listen(n.add(2))
	old := n.connect(n.app, "192.0.2.2", lost)
	lost.Sh("ip link delete eth0")
	current := n.connect(n.app, "192.0.2.2", n.listen(n.add(2)))

	n.reap(destroy)
	wantFailures(t, unix.ECONNRESET, map[string]reader{"old": old.near})
	wantWorking(t, map[string]connection{"new": current})
}

func TestTheLimitsOfAnAppStay(t *testing.T) {
	t.Parallel()
	n := newNetwork(t)
	s := n.listen(n.add(2))
	connect := func(options map[int]int) syscall.RawConn {
		raw := rawOf(t, n.connect(n.app, "192.0.2.2", s).near)
		must.NoError(t, raw.Control(func(fd uintptr) {
			must.NoError(t, unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1))
			for name, value := range options {
				must.NoError(t, unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, name, value))
			}
		}))
		return raw
	}
	wantedIdle := map[syscall.RawConn]int{
		connect(map[int]int{unix.TCP_KEEPIDLE: 3, unix.TCP_KEEPINTVL: 1}):        3,
		connect(map[int]int{unix.TCP_KEEPIDLE: 600, unix.TCP_USER_TIMEOUT: 900}): 600,
		connect(map[int]int{unix.TCP_KEEPIDLE: 300}):                             5,
	}
	sockets, err := listSockets(n.app.Path())
	must.NoError(t, err)
	must.NoError(t, enableKeepalive(n.app.Path(), sockets, DefaultTiming()))
	for raw, want := range wantedIdle {
		must.NoError(t, raw.Control(func(fd uintptr) {
			if got, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPIDLE); got != want {
				t.Errorf("TCP_KEEPIDLE is %d, want %d: %v", got, want, err)
			}
		}))
	}
}
