package entrypoint

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"waypoint/test/must"
)

// Addresses in a network. Nobody answers at them until they are given to it.
const (
	gateway  = "10.99.0.1"
	silent   = "10.99.0.2"
	resolver = "10.99.0.53"
)

// network is a network namespace with a loopback device, and with a device
// behind which nobody is. It has no name: it goes with its last process and the
// thread that keeps it.
type network struct {
	t    *testing.T
	work chan func()
}

// newNetwork makes a network for the time of a test. Commands that are started
// in it ask for names where resolv.conf says, if that is not empty.
func newNetwork(t *testing.T, resolvConf string) *network {
	t.Helper()
	n := &network{t: t, work: make(chan func())}
	go func() {
		// Never unlocked: the thread is of no use to others and ends here.
		runtime.LockOSThread()
		for fn := range n.work {
			fn()
		}
	}()
	t.Cleanup(func() { close(n.work) })
	must.NoError(t, n.do(func() error { return unix.Unshare(unix.CLONE_NEWNET) }))
	n.ip("link set lo up")
	if resolvConf != "" {
		path := filepath.Join(t.TempDir(), "resolv.conf")
		must.NoError(t, os.WriteFile(path, []byte(resolvConf), 0o644))
		must.NoError(t, n.do(func() error { return mountOver(path, "/etc/resolv.conf") }))
	}
	return n
}

// mountOver shows one file in place of another to this thread and what it
// starts.
func mountOver(path, over string) error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return os.NewSyscallError("unshare", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return os.NewSyscallError("mount", err)
	}
	return os.NewSyscallError("mount", unix.Mount(path, over, "", unix.MS_BIND, ""))
}

// do calls fn on the thread that is in the network.
func (n *network) do(fn func() error) error {
	done := make(chan error, 1)
	n.work <- func() { done <- fn() }
	return <-done
}

// ip runs a command of iproute2.
func (n *network) ip(command string) {
	n.t.Helper()
	must.NoError(n.t, n.do(func() error {
		if out, err := exec.Command("ip", strings.Fields(command)...).CombinedOutput(); err != nil {
			return fmt.Errorf("ip %s: %w: %s", command, err, out)
		}
		return nil
	}))
}

// dropPackets makes packets to the silent addresses vanish: they reach the other
// end of a cable, where nobody takes them.
func (n *network) dropPackets() {
	n.t.Helper()
	n.ip("link add cable type veth peer name end")
	n.ip("addr add " + gateway + "/24 dev cable")
	n.ip("link set cable up")
	n.ip("link set end up")
	for _, addr := range []string{silent, resolver} {
		n.ip("neigh add " + addr + " lladdr 02:00:00:00:00:99 dev cable nud permanent")
	}
}

// give lets an address be answered.
func (n *network) give(addr string) {
	n.t.Helper()
	n.ip("addr add " + addr + "/32 dev lo")
}

func (n *network) listen(addr string) net.Listener {
	n.t.Helper()
	var lis net.Listener
	must.NoError(n.t, n.do(func() (err error) {
		lis, err = net.Listen("tcp", addr)
		return err
	}))
	return lis
}

// counter is one of the kernel's counters of the network, such as how many
// connections have been asked for.
func (n *network) counter(of counter) (value int) {
	_ = n.do(func() error {
		f, err := os.Open("/proc/thread-self/net/snmp")
		if err != nil {
			return err
		}
		defer f.Close()
		var names []string
		for lines := bufio.NewScanner(f); lines.Scan(); {
			fields := strings.Fields(lines.Text())
			if len(fields) == 0 || fields[0] != of.protocol+":" {
				continue
			}
			if names == nil {
				names = fields
				continue
			}
			for i, field := range fields {
				if names[i] == of.name {
					value, err = strconv.Atoi(field)
					return err
				}
			}
		}
		return fmt.Errorf("no counter %s of %s", of.name, of.protocol)
	})
	return value
}

// resolve answers every question for a name's IPv4 address with addr.
func (n *network) resolve(addr string) {
	n.t.Helper()
	var conn net.PacketConn
	must.NoError(n.t, n.do(func() (err error) {
		conn, err = net.ListenPacket("udp", net.JoinHostPort(resolver, "53"))
		return err
	}))
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		reply.RecursionAvailable = true
		if q := query.Question[0]; q.Qtype == dns.TypeA { // others have no answer
			header := dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 60}
			reply.Answer = []dns.RR{&dns.A{Hdr: header, A: net.ParseIP(addr)}}
		}
		_ = w.WriteMsg(reply) // whoever asked has gone
	})}
	go func() { _ = server.ActivateAndServe() }() // until conn is closed
	n.t.Cleanup(func() { conn.Close() })
}
