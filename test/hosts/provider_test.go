//go:build hosts

package hosts

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// strictRules are like those of Oracle Cloud's images, after the documented ports were opened.
const strictRules = `*filter
:INPUT ACCEPT [0:0]
-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A INPUT -i lo -j ACCEPT
-A INPUT -p tcp --dport 22:443 -j ACCEPT
-A INPUT -p tcp --dport 9701:9707 -j ACCEPT
-A INPUT -p udp --dport 53 -j ACCEPT
-A INPUT -p udp --dport 9703:9706 -j ACCEPT
-A INPUT -j REJECT --reject-with icmp-host-prohibited
-A FORWARD -j REJECT --reject-with icmp-host-prohibited
COMMIT`

func TestTheClusterFitsTheNetworkOfItsProvider(t *testing.T) {
	l := Start(t, Ready)
	a, b, c := l.Machine("a"), l.Machine("b"), l.Machine("c")
	b.Run("mkdir -p /etc/iptables && echo '" + strictRules + "' | tee /etc/iptables/rules.v4 | iptables-restore && " +
		"systemctl restart docker")
	// Whichever machine makes the swarm, it must know the routes of the others.
	a.Run("ip address add 10.80.1.5/24 dev eth0")
	b.Run("ip route add 10.96.0.0/16 dev eth0")
	c.Run("ip route add 10.112.0.0/20 dev eth0 table 52")
	wantAll(t, l.Init(), "b: allowing the private network in iptables")
	wantAll(t, b.Run("iptables-restore --test /etc/iptables/rules.v4 && cat /etc/iptables/rules.v4"), "-i waypoint0")
	wantAll(t, a.Run("docker network inspect ingress"), "10.128.0.0/24")
	l.Deploy()

	moved := []string{"machine", "init", "root@a", "root@b",
		"-public-addr=a=" + network + "111", "-public-addr=b=" + network + "112"}
	a.Run("ip address add " + network + "111/24 dev eth0")
	b.Run("ip address add " + network + "112/24 dev eth0")
	l.Waypoint(moved...)
	wantAll(t, l.show(l.Laptop("busybox", "nslookup", "-type=a", "b.ns."+Domain, c.Addr)), network+"112")
	if printed := l.Waypoint(moved...); strings.Contains(printed, "restart") || strings.Contains(printed, "iptables") {
		t.Error("the same command has changed the machines again")
	}

	awaitStatus := func(text string, isWanted bool) {
		l.Until(3*time.Minute, func() error {
			printed, err := Output(l.Laptop("waypoint", "status"))
			if err == nil && strings.Contains(strings.Join(strings.Fields(printed), " "), text) != isWanted {
				return fmt.Errorf("want %q to be %v in:\n%s", text, isWanted, printed)
			}
			return err
		})
	}
	b.Run("iptables -D INPUT -i waypoint0 -j ACCEPT")
	c.Run("ip route add 10.128.0.0/16 dev eth0")
	awaitStatus("which hides the same addresses", true)
	awaitStatus("must allow the interface waypoint0", true)
	l.Waypoint("status")
	c.Run("ip route delete 10.128.0.0/16")
	l.Waypoint("machine", "add", "root@b")
	awaitStatus("is impaired", false)
	if noise, _ := a.Try("journalctl -u docker | grep -i 'memberlist.*EOF'"); noise != "" {
		t.Errorf("the checks of the nodes fill Docker's log:\n%s", noise)
	}
}
