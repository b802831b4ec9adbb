//go:build hosts

package hosts

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
)

// guestbookNetwork is the overlay network of the guestbook.
const guestbookNetwork = "waypoint-guestbook-default-swarm"

// The steps share a cluster, because making one takes minutes.
func TestTheNetworkIsPrivate(t *testing.T) {
	l := StartCluster(t)
	for _, m := range l.Machines {
		m.Install("tcpdump")
	}
	a := l.Machine("a")

	t.Log("The link shows no entry of the guestbook, although the mesh carries it in clear text.")
	if seen := capture(t, l, "eth0", "waypoint0"); seen["eth0"] || !seen["waypoint0"] {
		t.Errorf("the interfaces on which an entry was seen: %v", seen)
	}
	harness.Prints(t, a.Command("docker run --rm --network "+guestbookNetwork+" busybox cat /sys/class/net/eth0/mtu"), 0, "1370")
	wantSwarmClosed(t, l)

	t.Log("The rules come back, and a restart of the units drains nothing.")
	stop := l.Visit()
	a.Run("nft delete table inet waypoint")
	l.Until(time.Minute, func() error { return a.Command("nft list table inet waypoint").Run() })
	for _, m := range l.Machines {
		m.Run("systemctl restart waypoint-machine waypoint-shutdown")
		harness.Prints(t, m.Command("journalctl --sync; journalctl --unit=waypoint-shutdown"), 0, "is not shutting down")
	}
	stop().WantUnnoticed(t)

	t.Log("After a power loss, the swarm returns over the mesh without any server.")
	for _, m := range l.Machines {
		m.Run("systemctl disable waypoint-server && sync")
	}
	l.PowerOff("a", "b", "c")
	l.PowerOn("a", "b", "c")
	awaitSwarm(l, "10.197.0.")
	wantSwarmClosed(t, l)
	for _, m := range l.Machines {
		m.Run("systemctl enable --now --no-block waypoint-server")
	}
	l.Until(5*time.Minute, func() error { return sign(l, "after the power loss") })
}

func TestAnOrdinaryRebootDrains(t *testing.T) {
	l := StartCluster(t)
	primary, others := splitByPrimary(l)
	stop := l.Visit()
	reboot(l, primary)
	harness.Prints(t, primary.Command("journalctl --boot=-1 --unit=waypoint-shutdown"), 0, "the machine is drained")
	awaitSwarm(l, "10.197.0.")
	awaitSpread(l)
	stop().WantUnnoticed(t)
	if t.Failed() {
		return // Machines that are off show no logs.
	}

	t.Log("Without a quorum, the shutdown does not wait for a drain.")
	l.PowerOff(others[0].Name, others[1].Name)
	reboot(l, primary)
	journal := primary.Run("journalctl --boot=-1 --unit=waypoint-shutdown")
	if !strings.Contains(journal, "drain the machine:") || strings.Contains(journal, "draining the machine") {
		t.Errorf("the journal of the shutdown is:\n%s", journal)
	}
}

// splitByPrimary returns the machine with the primary of the guestbook's database, and the other machines.
func splitByPrimary(l *Lab) (primary *Machine, others []*Machine) {
	for _, m := range l.Machines {
		if m.Command("pgrep --full '^postgres:.* walsender '").Run() == nil {
			primary = m
		} else {
			others = append(others, m)
		}
	}
	if primary == nil || len(others) != len(l.Machines)-1 {
		l.t.Fatalf("%d machines send a write-ahead log", len(l.Machines)-len(others))
	}
	return primary, others
}

// reboot runs the command "reboot" on a machine, and waits for the next boot.
func reboot(l *Lab, m *Machine) {
	before := m.BootID()
	m.Run("systemd-run --on-active=1ms --timer-property=AccuracySec=1ms reboot")
	l.Until(5*time.Minute, func() error {
		now, err := m.Try("systemctl is-active --quiet ssh && cat /proc/sys/kernel/random/boot_id")
		if now == before {
			return fmt.Errorf("machine %s has not rebooted", m.Name)
		}
		return err
	})
}

// sign adds an entry to the guestbook.
func sign(l *Lab, name string) error {
	answer, err := newClient(l.Dial).PostForm(l.URL, url.Values{"name": {name}})
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusSeeOther {
		return fmt.Errorf("the guestbook has answered %s", answer.Status)
	}
	return nil
}

// capture signs the guestbook while tcpdump records what the machines send each other, and reports for each interface
// whether the entry is in the records. An entry goes from the app to the primary, and from there to two replicas.
func capture(t *testing.T, l *Lab, interfaces ...string) map[string]bool {
	t.Helper()
	for _, m := range l.Machines {
		for _, name := range interfaces {
			m.Run(fmt.Sprintf("rm -f /root/%[1]s.pcap; systemd-run --collect --unit=capture-%[1]s "+
				"tcpdump -Z root -U --immediate-mode -B 32768 -i %[1]s -w /root/%[1]s.pcap not host %[2]s", name, LaptopAddr))
			l.Until(time.Minute, func() error { return m.Command("test -s /root/" + name + ".pcap").Run() })
		}
	}
	entry, control := "entry-"+rand.Text(), "control-"+rand.Text()
	for range 10 {
		l.Until(time.Minute, func() error { return sign(l, entry) })
	}
	// Once the record of a link has this clear text, it also has all earlier packets.
	for i, m := range l.Machines {
		next := l.Machines[(i+1)%len(l.Machines)]
		l.Until(time.Minute, func() error {
			return m.Command(fmt.Sprintf("echo %[1]s >/dev/udp/%[2]s/9; grep -qa %[1]s /root/eth0.pcap", control, next.Addr)).Run()
		})
	}
	seen := map[string]bool{}
	for _, m := range l.Machines {
		for _, name := range interfaces {
			script := fmt.Sprintf("systemctl stop capture-%[1]s && { grep -ca %[2]s /root/%[1]s.pcap || [ $? = 1 ]; }", name, entry)
			hasEntry := m.Run(script) != "0"
			seen[name] = seen[name] || hasEntry
		}
	}
	return seen
}

// wantSwarmClosed checks that the stranger reaches the servers' port on each machine, but none of the swarm's ports.
func wantSwarmClosed(t *testing.T, l *Lab) {
	t.Helper()
	for _, m := range l.Machines {
		must.NoError(t, connectAsStranger(l, m, "22"))
		for _, port := range []string{"2377", "7946"} {
			l.Until(time.Minute, func() error { return m.Command(": >/dev/tcp/127.0.0.1/" + port).Run() })
			if connectAsStranger(l, m, port) == nil {
				t.Errorf("the stranger reaches %s/tcp on %s", port, m.Name)
			}
		}
		// Docker does not answer datagrams, so a table of the test counts those that have passed the product's table.
		m.Run(`nft 'table inet probe { chain input { type filter hook input priority 100;
			ip saddr ` + StrangerAddr + ` udp dport { 4789, 7946 } counter comment "swarm";
			ip saddr ` + StrangerAddr + ` udp dport 9 counter comment "control"; }; }'`)
		send := fmt.Sprintf("for port in 4789 7946 9; do echo hello >/dev/udp/%s/$port; done", m.Addr)
		must.NoError(t, l.Stranger("bash", "-c", send).Run())
		l.Until(time.Minute, func() error { return m.Command("nft list table inet probe | grep -q 'packets 1 .*control'").Run() })
		harness.Prints(t, m.Command("nft list table inet probe; nft delete table inet probe"), 0, `packets 0 bytes 0 comment "swarm"`)
	}
}

func connectAsStranger(l *Lab, m *Machine, port string) error {
	ctx, cancel := context.WithTimeout(l.t.Context(), 2*time.Second)
	defer cancel()
	conn, err := l.DialAsStranger(ctx, "tcp", net.JoinHostPort(m.Addr, port))
	if err != nil {
		return err
	}
	return conn.Close()
}

// awaitSwarm waits until the swarm consists of three reachable managers whose addresses begin with a text.
func awaitSwarm(l *Lab, addrs string) {
	l.Until(5*time.Minute, func() error {
		nodes, err := l.Machine("a").Try("docker node inspect $(docker node ls -q) " +
			"--format '{{.Status.State}} {{with .ManagerStatus}}{{.Reachability}} {{.Addr}}{{end}}'")
		if err == nil && (strings.Count(nodes, "ready reachable "+addrs) != 3 || strings.Count(nodes, "\n") != 2) {
			return fmt.Errorf("the nodes are:\n%s", nodes)
		}
		return err
	})
}
