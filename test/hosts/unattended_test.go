//go:build hosts

package hosts

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
)

// TestAClusterIsLeftAloneAndUninstalled has one cluster for all steps, because its setup takes longer than each.
func TestAClusterIsLeftAloneAndUninstalled(t *testing.T) {
	l := Start(t, Ready)
	wantAll(t, l.Init(), "updates every week", "nobody would be notified")
	wantAll(t, l.Waypoint("machine", "settings"), "sun 03:00 UTC")
	l.Deploy()
	live := deployNotes(l, "notes", "", "")
	visitAll(l, live)()
	if err := sign(l, "before"); err != nil {
		t.Fatal(err)
	}
	runSteps(l, []namedStep{
		{"the certificates last", wantLastingCertificates},
		{"all certificates expire", func(l *Lab) { expireAndRecover(l, live, "a", "b", "c") }},
		{"one certificate expires", func(l *Lab) { expireAndRecover(l, live, "c") }},
		{"uninstall", func(l *Lab) { uninstallAll(l, live) }},
	})
}

const swarmCertificates = "/var/lib/docker/swarm/certificates"

func wantLastingCertificates(l *Lab) {
	for _, m := range l.Machines {
		m.Run("openssl x509 -noout -checkend $((9 * 365 * 86400)) -in " + swarmCertificates + "/swarm-node.crt")
	}
}

// expireAndRecover gives machines certificates that have expired. These have another authority, whose key is known.
func expireAndRecover(l *Lab, live *site, names ...string) {
	for _, name := range names {
		l.Machine(name).Run(`set -e; systemctl stop docker.socket docker; cd ` + swarmCertificates + `
			openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout /tmp/ca.key -out swarm-root-ca.crt -subj /CN=swarm-ca
			sed '/: /d; /^$/d' swarm-node.key >/tmp/node.key # OpenSSL refuses Docker's headers.
			openssl x509 -x509toreq -in swarm-node.crt -key /tmp/node.key -out /tmp/node.csr
			openssl x509 -req -in /tmp/node.csr -CA swarm-root-ca.crt -CAkey /tmp/ca.key -days -1 -out swarm-node.crt`)
	}
	for _, name := range names {
		l.Machine(name).Run("systemctl start docker")
	}
	for _, name := range names {
		advice := "Machine " + name + ` needs attention[^!]*waypoint\s+machine\s+recover`
		l.Until(recovery, func() error { return l.wantOutput(advice, "status") })
	}
	wantAll(l.t, l.Waypoint("machine", "recover", approve, "root@a"), "The swarm is repaired")
	l.Until(recovery, func() error { return l.wantOutput(`^\+ .* 3 of 3 members`, "database", "status") })
	l.Until(time.Minute, func() error {
		// The swarm goes on listing the former node of a machine that has joined again.
		managers, err := l.Machine("a").Try(`docker node ls --filter=role=manager --format='{{.Hostname}} {{.Status}}' | sort | xargs`)
		if err == nil && managers != "a Ready b Ready c Ready" {
			err = fmt.Errorf("the swarm's managers are: %s", managers)
		}
		return err
	})
	live.wantAll(l)
	visitAll(l, live)()
	entries, err := l.Get(l.URL + "entries")
	if err != nil || !strings.Contains(entries, "before") {
		l.t.Errorf("the guestbook has %q: %v", entries, err)
	}
	wantLastingCertificates(l)
}

// traces prints what an uninstall must not leave. The machines share the loop devices, and their stores have one path.
const traces = `getent passwd | grep waypoint; getent group | grep waypoint; findmnt --output=TARGET | grep waypoint
	nft list tables | grep waypoint; docker volume ls --quiet | grep ^waypoint-
	ip link | grep waypoint; docker ps --all --quiet; losetup --list | grep 'store.img (deleted)'
	store=/var/lib/waypoint-volumes/store.img; [ ! -e $store ] || losetup --associated $store
	find /usr/local /etc/systemd /etc/apt -name '*waypoint*'; true`

func uninstallAll(l *Lab, live *site) {
	harness.Prints(l.t, l.Laptop("waypoint", "machine", "uninstall", approve, "root@c"), 1, `"waypoint machine remove c" first`)
	moveTo(l, live.project, "a")
	l.Waypoint("machine", "remove", approve, "c")
	for range 2 {
		l.Waypoint("machine", "uninstall", "-delete-data", approve, "root@c")
	}
	const data = `; docker volume ls --quiet | grep 'guestbook\|notes'; find /var/lib /etc -maxdepth 1 -name '*waypoint*'`
	if left := l.Machine("c").Run(traces + data); left != "" {
		l.t.Errorf("machine c still has\n%s", left)
	}
	live.wantAll(l)

	l.Waypoint("machine", "remove", "-force", approve, "b")
	printed := l.Waypoint("machine", "uninstall", approve, "root@a")
	a := l.Machine("a")
	if left := a.Run(traces); left != "" {
		l.t.Errorf("machine a still has\n%s", left)
	}
	advice := regexp.MustCompile(`(?s)(mount -o \S+ \S+ /mnt).*notes\S*: (/mnt/\S+)`).FindStringSubmatch(printed)
	if advice == nil {
		l.t.Fatal("the command has not said how to read the volume")
	}
	a.Run(advice[1] + " && grep -r -a -q " + live.confirmed[0].name + " " + advice[2] + "/live-* && umount /mnt")
}
