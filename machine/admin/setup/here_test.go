package setup

import (
	"net/netip"
	"strings"
	"testing"

	"waypoint/machine/admin/ssh"
)

func TestThisMachineGetsADestinationForOtherComputers(t *testing.T) {
	planHere := func(s *survey) *Plan {
		s.machines[0].destination, s.machines[0].sshAddr = ssh.Here, parseAddr("127.0.0.1")
		p := planOf(t, s)
		p.nameHere(s)
		return p
	}
	s := &survey{machines: empty(t, "a")}
	wantEqual(t, planHere(s).Machines[0].Destination, "root@203.0.113.1")

	s.machines[0].network.Addrs = []netip.Addr{parseAddr("10.0.0.1")}
	wantText(t, strings.Join(planHere(s).Notes, "\n"), "address 10.0.0.1", "-public-addr=a=ADDRESS")
	public := map[string]netip.Addr{"a": parseAddr("203.0.113.9")}
	s.wishes = Wishes{User: "ubuntu", PublicAddrs: public}
	wantEqual(t, planHere(s).Machines[0].Destination, "ubuntu@203.0.113.9")

	for before, want := range map[string]string{"me@alias": "me@alias", "me@203.0.113.1": "me@203.0.113.9"} {
		s = finished(t, empty(t, "a")...)
		s.wishes.PublicAddrs = public
		s.registered("a").Ssh, s.registered("a").PublicAddrs = before, []string{"203.0.113.1"}
		wantEqual(t, planHere(s).Machines[0].Destination, want)
	}
}
