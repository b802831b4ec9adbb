//go:build hosts

package hosts

import (
	"bufio"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
)

// wantAll fails the test unless a text has all parts.
func wantAll(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is not in:\n%s", part, text)
		}
	}
}

// refused runs waypoint, which must exit with code 1, and returns what it prints.
func refused(t *testing.T, l *Lab, args ...string) string {
	t.Helper()
	cmd := l.Laptop(append([]string{"waypoint"}, args...)...)
	printed, _ := cmd.CombinedOutput()
	t.Log(string(printed))
	if code := cmd.ProcessState.ExitCode(); code != 1 {
		t.Fatalf("exit code %d", code)
	}
	return string(printed)
}

func TestInitNamesAllProblemsAndChangesNothing(t *testing.T) {
	l := Start(t, Ready)
	l.Add(Ready, "d", "e")
	a, b, c, d, e := l.Machine("a"), l.Machine("b"), l.Machine("c"), l.Machine("d"), l.Machine("e")
	a.Run(`systemd-run --unit=squatter systemd-socket-activate -l 80 cat
		echo 'echo Welcome; echo trouble >&2' >>/root/.bashrc
		rm /home/ubuntu/.ssh/authorized_keys`)
	b.Run(`nft 'add table inet wall; add chain inet wall in { type filter hook input priority 0; }
		add rule inet wall in ip saddr ` + a.Addr + ` udp dport 9706 drop'`)
	c.Run(`fallocate -l $(($(df --output=avail -B1 /var/lib | tail -1) - 100000000)) /var/lib/filler`)
	d.Run(`printf '#!/bin/sh\n[ "$1" = -m ] && echo aarch64 || /usr/bin/uname "$@"\n' >/usr/local/bin/uname; chmod +x /usr/local/bin/uname`)
	e.Run(`mkdir -p /var/lib/waypoint/raft; echo precious >/var/lib/waypoint/root.keyring`)

	const listing = `find /etc /usr/local /var/lib/waypoint* -type f -exec cksum {} + 2>/dev/null | sort; ls -A /usr/local`
	var before []string
	for _, m := range l.Machines {
		before = append(before, m.Run(listing))
	}
	printed := refused(t, l, "machine", "init", "root@a", "ubuntu@b", "root@c", "root@d", "root@e", "ubuntu@a", "guest@b")
	wantAll(t, printed, "found 7 problems, and changed nothing",
		"a (root@a): port 80/tcp is needed for the URLs of apps, but systemd-socket- has it: stop that program",
		"b (ubuntu@b): a cannot reach it at "+b.Addr+", on 9706/udp (no answer): allow that",
		"c (root@c): the disk is too full",
		"d (root@d): its CPU is arm64", "use a machine with amd64 instead",
		"e (root@e): /var/lib/waypoint has files, but no complete server",
		"ubuntu@a: the machine refused your ssh key", "ssh-copy-id ubuntu@a",
		"guest@b: the user cannot use sudo", "NOPASSWD")
	for i, m := range l.Machines {
		if m.Run(listing) != before[i] {
			t.Errorf("files of %s have changed", m.Name)
		}
	}
}

func TestInitAndAddOpenFirewallsAndAvoidResolved(t *testing.T) {
	l := Start(t, Ready)
	l.Add(Ready, "d")
	a, b, c, d := l.Machine("a"), l.Machine("b"), l.Machine("c"), l.Machine("d")
	a.Install("ufw")
	a.Run("ufw allow 22/tcp && ufw --force enable")
	b.Install("firewalld")
	b.Run("systemctl start firewalld && systemctl restart docker") // The start of firewalld flushes the chains of Docker.
	c.Install("systemd-resolved")
	c.Run("systemctl start systemd-resolved")

	printed := l.Waypoint("machine", "init", "root@a", "ubuntu@b", "-domain="+Domain)
	wantAll(t, printed, "a: opening ports in ufw", "b: opening ports in firewalld", "fewer than three servers")
	printed = l.Waypoint("machine", "add", "root@c", "ubuntu@d")
	wantAll(t, printed, "c (root@c), server", "answer DNS only at "+c.Addr+":53", "d (ubuntu@d), worker", "c.ns."+Domain)
	harness.Prints(t, l.Laptop("waypoint", "context", "inspect"), 0, c.Addr+":9701")
	// Any three of the four machines manage the swarm.
	const listNodes = `docker node ls --format '{{.Hostname}} {{.Status}}'`
	nodes, err := a.Try(listNodes)
	if err != nil {
		nodes = b.Run(listNodes)
	}
	wantAll(t, nodes, "a Ready", "b Ready", "c Ready", "d Ready")
	harness.Prints(t, d.Command("systemctl is-active waypoint-server"), 3, "inactive")
	l.Deploy()

	l.Wipe(Ready, "d")
	wantAll(t, refused(t, l, "machine", "add", "root@d"), "waypoint machine replace d root@d")
	l.Waypoint("machine", "init", "root@d", "-context=second")
	wantAll(t, refused(t, l, "machine", "init", "root@a", "root@d"), "d (root@d): its server belongs to the cluster")
}

// interruptInit runs init, and sends it a signal some time after it has printed one of some steps.
func interruptInit(t *testing.T, l *Lab, steps []string, delay time.Duration, signal os.Signal) {
	t.Helper()
	cmd := l.Laptop("waypoint", "machine", "init", "ubuntu@a", "root@b", "ubuntu@c", "-domain="+Domain)
	progress, err := cmd.StderrPipe()
	must.NoError(t, err)
	must.NoError(t, cmd.Start())
	var timer *time.Timer
	var printed []string
	for lines := bufio.NewScanner(progress); lines.Scan(); {
		printed = append(printed, lines.Text())
		if timer == nil && slices.ContainsFunc(steps, func(step string) bool { return strings.Contains(lines.Text(), step) }) {
			t.Logf("%s at %q", signal, lines.Text())
			timer = time.AfterFunc(delay, func() { _ = cmd.Process.Signal(signal) })
		}
	}
	err = cmd.Wait()
	text := strings.Join(printed, "\n")
	if timer == nil || err == nil || signal == os.Interrupt && !strings.Contains(text, "Error: interrupted") {
		t.Fatalf("init was not interrupted at %q: %v\n%s", steps[0], err, text)
	}
}

func TestInitGoesOnAfterAnInterruptAtEachStep(t *testing.T) {
	l := Start(t, Empty)
	// This machine loses power during an installation, so its dpkg must sync as on a real machine.
	l.Machine("b").Run("sed -i /force-unsafe-io/d /etc/dpkg/dpkg.cfg.d/slim && sync")
	l.Waypoint("context", "create", "default", "-addr=192.0.2.1:9701", "-ca=sha256:"+strings.Repeat("0", 64), "-token=other")
	steps := []string{
		"copying the programs", "checking ports", "installing packages", "installing Waypoint", "creating the cluster",
		"logging in", "saving the cluster's settings", "adding a server", "starting the machine service",
		"waiting for the private network", "starting the runner",
	}
	for i, step := range steps {
		var delay time.Duration
		if strings.HasPrefix(step, "installing") || step == "copying the programs" || step == "creating the cluster" || step == "adding a server" {
			delay = 300 * time.Millisecond // The step is then under way on the machines.
		}
		// A step may be missing because the machines have finished it by themselves.
		interruptInit(t, l, steps[i:], delay, []os.Signal{os.Interrupt, syscall.SIGKILL}[i%2])
		if step == "installing packages" {
			l.Until(2*time.Minute, func() error {
				_, err := l.Machine("b").Try(`grep -q 'status unpacked' /var/log/dpkg.log && grep -q '^Package: .*\(docker\|containerd\|runc\)' /var/lib/dpkg/{status,updates/*} && sync`)
				return err
			})
			l.PowerOff("b")
			l.PowerOn("b")
		}
	}
	wantAll(t, l.Init(), `Selected context "cluster-2"`, "NS    b.ns."+Domain+".")
	wantAll(t, l.Init("-plan"), "a (root@a), server at 198.18.7.1, is set up", "c (ubuntu@c), server at 198.18.7.3, is set up")
	harness.Prints(t, l.Laptop("waypoint", "context", "inspect", "default"), 0, "192.0.2.1:9701")

	var list struct{ Tokens []struct{ Kind string } }
	printed, err := Output(l.Laptop("waypoint", "token", "list", "-json"))
	must.NoError(t, err)
	must.NoError(t, json.Unmarshal([]byte(printed), &list))
	count := map[string]int{}
	for _, token := range list.Tokens {
		count[token.Kind]++
	}
	if count["TOKEN_KIND_RUNNER"] != 3 || count["TOKEN_KIND_MACHINE"] != 3 {
		t.Errorf("the valid tokens are %v", count)
	}
	keyrings, _ := filepath.Glob(l.Home() + "/.config/waypoint/clusters/*/root.keyring*")
	if len(keyrings) != 1 {
		t.Fatalf("the laptop has the keyrings %q", keyrings)
	}
	keyring, err := os.ReadFile(keyrings[0])
	must.NoError(t, err)
	for _, m := range l.Machines {
		wantAll(t, m.Run(`cat /var/lib/waypoint/root.keyring`), strings.TrimSpace(string(keyring)))
		left := m.Run(`grep -E '^(bootstrap|join_token)' /etc/waypoint/server.hcl; dpkg --audit
			ls -d /etc/waypoint/first-start.env /var/lib/waypoint/admin.token /usr/local/.waypoint-setup 2>/dev/null; true`)
		if left != "" {
			t.Errorf("%s still has %s", m.Name, left)
		}
	}
	l.Deploy()
}

func TestInitAdoptsAndClosesAClusterWithoutRestartingAnything(t *testing.T) {
	l := Start(t, Ready)
	byHand, err := filepath.Abs("by-hand")
	must.NoError(t, err)
	_, err = Output(l.Laptop(byHand, Programs(), "a", "b", "c"))
	must.NoError(t, err)
	l.Deploy("-remote")
	must.NoError(t, os.RemoveAll(l.Home()+"/.config/waypoint"))
	const running = `systemctl show -p MainPID waypoint-server waypoint-runner docker; docker ps -q | sort
		grep -v '^bootstrap' /etc/waypoint/server.hcl; cat /etc/waypoint/runner.hcl /etc/waypoint/runner.env`
	var before []string
	for _, m := range l.Machines {
		m.Install("tcpdump")
		before = append(before, m.Run(running))
	}
	a := l.Machine("a")
	must.NoError(t, connectAsStranger(l, a, "2377"))

	t.Log("The rules of the first machine let in the nodes whose machines are not adopted yet.")
	wantAll(t, l.Waypoint("machine", "init", "root@a"), "The existing swarm keeps its addresses")
	if connectAsStranger(l, a, "2377") == nil {
		t.Error("the stranger reaches the swarm's port on the adopted machine")
	}
	for _, m := range l.Machines[1:] {
		m.Run("timeout 30 bash -c ': >/dev/tcp/" + a.Addr + "/2377'")
	}

	printed := l.Waypoint("machine", "init", "root@a", "root@b", "ubuntu@c")
	wantAll(t, printed, "adopt it with its data and settings")
	for i, m := range l.Machines {
		if m.Run(running) != before[i] {
			t.Errorf("the processes or settings of %s have changed", m.Name)
		}
		wantAll(t, m.Run("nft list table inet waypoint"), "4789")
	}
	if printed := l.Waypoint("machine", "list", "-json"); !strings.Contains(printed, "NETWORK_NONE") || strings.Contains(printed, `"remote": true`) {
		t.Errorf("the settings are not those of an adopted cluster:\n%s", printed)
	}
	wantSwarmClosed(t, l)
	if !capture(t, l, "eth0")["eth0"] {
		t.Error("without the mesh, the capture does not find the entry")
	}
}
