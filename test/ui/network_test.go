package ui

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/miekg/dns"

	"waypoint/test/harness"
	"waypoint/test/must"
)

const (
	// name has the addresses of all servers.
	name = "waypoint.test"
	// binDir is a variable with the folder of the binaries. It is set in the test's own network.
	binDir = "WAYPOINT_UI_TEST_BIN"
)

// enter runs the tests in a network and with a DNS server of their own, and returns their exit code.
func enter(dir string) int {
	const script = `ip link set lo up && echo nameserver 127.0.0.1 >"$0/resolv.conf" && mount --bind "$0/resolv.conf" /etc/resolv.conf && "$@"`
	cmd := exec.Command("unshare", append([]string{"--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", script, dir}, os.Args...)...)
	cmd.Env = append(os.Environ(), binDir+"="+dir)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	err := cmd.Run()
	if cmd.ProcessState.Exited() {
		return cmd.ProcessState.ExitCode()
	}
	fmt.Fprintln(os.Stderr, err)
	return 1
}

// resolve answers questions for the name until the process ends.
func resolve(nodes int) error {
	conn, err := net.ListenPacket("udp", "127.0.0.1:53")
	if err != nil {
		return err
	}
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, question *dns.Msg) {
		answer := new(dns.Msg).SetReply(question)
		if q := question.Question[0]; q.Name == name+"." && q.Qtype == dns.TypeA {
			for i := range nodes {
				header := dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 60}
				answer.Answer = append(answer.Answer, &dns.A{Hdr: header, A: net.ParseIP(string(hostOf(i)))})
			}
		}
		if q := question.Question[0]; dns.IsSubDomain(firstDomain+".", q.Name) && q.Qtype == dns.TypeA && site.hasWildcard.Load() {
			header := dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 60}
			answer.Answer = append(answer.Answer, &dns.A{Hdr: header, A: net.ParseIP(firstAddr)})
		}
		answer.RecursionAvailable = true
		_ = w.WriteMsg(answer) // whoever asked has gone
	})}
	go func() { _ = server.ActivateAndServe() }()
	return nil
}

func hostOf(node int) harness.Address { return harness.Address(fmt.Sprintf("127.0.0.%d", node+2)) }

// silence drops all packets from and to the HTTPS port of a server until the test ends. Nobody gets to know.
func silence(t *testing.T, node *harness.Node) {
	t.Helper()
	addr, port, err := net.SplitHostPort(node.HTTP)
	must.NoError(t, err)
	change := func(action string) {
		t.Helper()
		for _, rule := range [][]string{{"--destination", addr, "--protocol", "tcp", "--dport", port}, {"--source", addr, "--protocol", "tcp", "--sport", port}} {
			if out, err := exec.Command("iptables", append([]string{action, "INPUT", "--jump", "DROP"}, rule...)...).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
		}
	}
	change("--append")
	t.Cleanup(func() { change("--delete") })
}
