package lifecycle

import "testing"

func TestRecovery(t *testing.T) {
	for name, tt := range map[string]struct {
		change  func(*Cluster)
		request RecoveryRequest
		want    []string
	}{
		"the synchronous replica is left": {func(c *Cluster) {
			c.addVolume("b", "c", "a")
			c.addDatabase("b", "a", "c")
		}, RecoveryRequest{}, []string{
			"server on a a cluster of its own", "only manager", "Remove b, c from", "Restore volume shop/uploads on a", "2h old",
			"serve from a, which was its synchronous replica", "cannot be undone", "!perhaps", "!refused",
		}},
		"the other replica is left": {func(c *Cluster) { c.addDatabase("b", "c", "a") }, RecoveryRequest{}, []string{
			"if you accept the loss", "loses perhaps the newest writes to database shop/db",
		}},
		"the backups are lost too": {func(c *Cluster) { c.addVolume("b", "c") }, RecoveryRequest{}, []string{
			"loses all files", "!Restore",
		}},
		"a worker is left too": {func(c *Cluster) {
			c.addWorker("d")
			c.addWorker("e")
		}, RecoveryRequest{Reachable: []string{"d"}}, []string{"Remove b, c, e from"}},
		"repeated after the server": {func(c *Cluster) { c.Members = c.Members[:1] },
			RecoveryRequest{Quorum: true, Begun: []string{"b", "c"}}, []string{"Remove b, c from", "!of its own"}},
		"the second of two is left": {func(c *Cluster) {
			c.Members = c.Members[:2]
			c.Member("a").Suffrage = "nonvoter"
		}, RecoveryRequest{}, []string{"that b has confirmed alone", "!refused"}},
		"a quorum": {func(*Cluster) {}, RecoveryRequest{Quorum: true}, []string{"refused", "has a quorum"}},
		"a quorum of servers that were added since": {func(*Cluster) {},
			RecoveryRequest{Quorum: true, Begun: []string{"x"}}, []string{"refused", "has a quorum"}},
		"another server responds": {func(c *Cluster) { c.Member("b").Gossip = "alive" }, RecoveryRequest{}, []string{
			"refused", "server b responds",
		}},
		"another machine is on": {func(*Cluster) {}, RecoveryRequest{Reachable: []string{"c"}}, []string{"refused", "c is on"}},
		"no server": {func(c *Cluster) { c.Machine("a").Machine.Server = "" }, RecoveryRequest{}, []string{
			"refused", "has no server",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := three()
			c.switchOff("b", "c")
			tt.change(c)
			tt.request.Remaining = "a"
			tt.request.Now = now()
			plan, err := PlanRecovery(c, tt.request)
			if err != nil {
				wantInOrder(t, refusal(t, err), tt.want...)
			} else {
				wantInOrder(t, plan.text(), tt.want...)
			}
		})
	}
}
