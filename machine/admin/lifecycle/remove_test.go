package lifecycle

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"waypoint/api/backuppb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
)

type removalCase struct {
	change  func(*Cluster)
	request RemovalRequest
	want    []string
}

// runRemovals plans the removal of the machine c.
func runRemovals(t *testing.T, cases map[string]removalCase) {
	for name, tt := range cases {
		t.Run(name, func(t *testing.T) {
			c := three()
			tt.change(c)
			tt.request.Name = "c"
			tt.request.Now = now()
			plan, err := PlanRemoval(c, tt.request)
			if err != nil {
				wantInOrder(t, refusal(t, err), tt.want...)
			} else {
				wantInOrder(t, plan.text(), append(tt.want, "!refused")...)
			}
		})
	}
}

func TestRemovalOfAMachineThatRuns(t *testing.T) {
	on := RemovalRequest{Reachable: true}
	runRemovals(t, map[string]removalCase{
		"a member of a database": {func(c *Cluster) { c.addDatabase("c", "a", "b") }, on, []string{
			"Drain c.", "Remove c from the servers", "Stop and disable", "Repair database shop/db", "fewer than three", "!loses",
		}},
		"a volume goes to the emptiest disk": {func(c *Cluster) {
			c.addVolume("c", "a")
			c.Machine("b").Machine.Facts.DiskFreeBytes = 1
		}, on, []string{"Drain c.", "Move volume shop/uploads to b through a new backup", "Remove c", "!loses"}},
		"a volume without backups": {func(c *Cluster) { c.addVolume("c") }, on, []string{
			"refused", "all files of volume shop/uploads", `backup { volume = "uploads" }`, "-force",
		}},
		"a volume whose backups are off": {func(c *Cluster) { c.addVolume("c", "a").Backups.Off = true }, on, []string{
			"refused", "all files of volume",
		}},
		"with force": {func(c *Cluster) { c.addVolume("c") }, RemovalRequest{Reachable: true, Force: true}, []string{
			"Drain c.", "loses all files", "-volumes-here",
		}},
		"a directory": {func(c *Cluster) {
			c.addBoundApp("c", &deploymentpb.Storage{Shared: []string{"directory /srv/db"}})
		}, on, []string{"refused", "the directory /srv/db of app shop/web"}},
		"the only member": {func(c *Cluster) { c.addDatabase("c") }, on, []string{
			"refused", "all data of database shop/db", "members = 1",
		}},
		"the only member that serves": {func(c *Cluster) {
			for _, m := range c.addDatabase("c", "a", "b").Members[1:] {
				m.Role = databasepb.Role_ROLE_UNSPECIFIED
			}
		}, on, []string{"refused", "no other member serves"}},
		"too little memory": {func(c *Cluster) {
			finding := &machinepb.Finding{Kind: "memory", Text: "too little memory", BlocksDrain: true}
			c.Checks = []*machinepb.Check{{Machine: "c", Findings: []*machinepb.Finding{finding}}}
		}, on, []string{"refused", "too little memory", "-force"}},
		"no quorum afterward": {func(c *Cluster) { c.switchOff("b") }, on, []string{"refused", "1 of 2 are up", "-force"}},
		"the only server": {func(c *Cluster) { c.Members = c.Members[2:] }, RemovalRequest{Reachable: true, Force: true},
			[]string{"refused", "the only server"}},
		"the voter of two": {func(c *Cluster) {
			c.Members = c.Members[1:]
			c.Member("b").Suffrage = "nonvoter"
		}, on, []string{"Drain c.", "Remove c from the servers"}},
		"the voter of two while the other is off": {func(c *Cluster) {
			c.Members = c.Members[1:]
			c.Member("b").Suffrage = "nonvoter"
			c.switchOff("b")
		}, on, []string{"refused", "the only server that votes"}},
		"set up by hand": {func(c *Cluster) { c.Machine("c").Registered = false }, on, []string{"refused", "machine init"}},
		"without ssh":    {func(*Cluster) {}, RemovalRequest{}, []string{"refused", `"ssh root@c"`}},
		"its successor comes first": {func(c *Cluster) { c.addVolume("c", "a") }, RemovalRequest{Reachable: true, Successor: "e"},
			[]string{"Set up e.", "Drain c.", "to e through a new backup", "Remove c", "!fewer than three", "!loses"}},
		"a successor with its name": {func(*Cluster) {}, RemovalRequest{Reachable: true, Successor: "c"},
			[]string{"refused", "the same name"}},
	})
}

func TestRemovalOfAMachineThatIsOff(t *testing.T) {
	off := func(change func(*Cluster)) func(*Cluster) {
		return func(c *Cluster) {
			change(c)
			c.switchOff("c")
		}
	}
	withBackup := off(func(c *Cluster) { c.addVolume("c", "a") })
	replace := RemovalRequest{Successor: "c"}
	runRemovals(t, map[string]removalCase{
		"the age of the backup": {withBackup, replace, []string{
			"Remove c", "Set up c.", "on c from its backup of 2027-01-02 11:00:00 UTC, which is 1h old", "stays off",
			"loses what was written", "!Drain",
		}},
		"the newest backup is lost too": {off(func(c *Cluster) { c.addVolume("c", "c", "b") }), replace, []string{"2h old"}},
		"no backup": {off(func(c *Cluster) { c.addVolume("c") }), replace, []string{
			"loses all files", "-volumes-here", "!Restore",
		}},
		"remove gives nothing up by itself": {withBackup, RemovalRequest{}, []string{"refused", "gone for good, -force"}},
		"only its services are down": {withBackup, RemovalRequest{Successor: "e", Reachable: true}, []string{
			"refused", "start its server and its runner",
		}},
		"the only member, with a bucket": {off(func(c *Cluster) {
			db := c.addDatabase("c").Database
			db.Spec = &databasepb.Spec{Store: &backuppb.Store{Bucket: "acme", Path: "db"}}
			db.Backups = &databasepb.Backups{Status: &backuppb.Status{BackedUpAt: ago(time.Hour)}}
		}), replace, []string{
			"s3://acme/db", "waypoint restore -newest -as=db-restored -remote -project=shop -workspace=default db",
			"waypoint database replace db -with=db-restored", "!Repair",
		}},
		"its runner is not missed yet": {func(c *Cluster) { c.Member("c").Gossip = "dead" }, replace, []string{
			"Remove c", "Set up c.", "!Drain",
		}},
		"the only manager": {off(func(c *Cluster) { c.Runners = c.Runners[2:] }), replace, []string{"refused", "waypoint help machines"}},
	})
}

func TestARepeatedReplacementKeepsWhatTheSuccessorHas(t *testing.T) {
	repeated := RemovalRequest{Successor: "c", Removed: true}
	runRemovals(t, map[string]removalCase{
		"all is back": {func(c *Cluster) {
			c.addVolume("c", "a")
			c.addDatabase("a", "b", "c")
		}, repeated, []string{"Set up c.", "!Remove", "!Drain", "!Restore", "!Repair", "!loses"}},
		"nothing is back": {func(c *Cluster) {
			c.addVolume("c", "a").Volume.MissingSince = ago(time.Minute)
			c.addDatabase("a", "b", "c").Members[2].Role = databasepb.Role_ROLE_UNSPECIFIED
		}, repeated, []string{"Set up c.", "Restore volume", "Repair database", "!Remove", "!Drain"}},
	})
}

func TestNoRemovalLosesAVolumeSilently(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		hosts := rapid.SampledFrom([]string{"a", "b", "c"})
		c := three()
		v := c.addVolume(hosts.Draw(t, "host"), rapid.SliceOfN(hosts, 0, 2).Draw(t, "keepers")...)
		alive := rapid.Bool().Draw(t, "alive")
		if !alive {
			c.switchOff("c")
		}
		request := RemovalRequest{
			Name:      "c",
			Successor: rapid.SampledFrom([]string{"", "c", "e"}).Draw(t, "successor"),
			Reachable: rapid.Bool().Draw(t, "reachable"),
			Force:     rapid.Bool().Draw(t, "force"),
			Now:       now(),
		}
		plan, err := PlanRemoval(c, request)
		if err != nil {
			return
		}
		movesAll := slices.ContainsFunc(plan.Moves, func(m Move) bool { return m.BackupAt == nil })
		switch {
		case v.Volume.Host != "c" && len(plan.Moves)+len(plan.Losses) > 0:
			t.Fatalf("the volume of another machine is touched:\n%s", plan.text())
		case v.Volume.Host == "c" && !(alive && movesAll) && len(plan.Losses) == 0:
			t.Fatalf("no loss is named:\n%s", plan.text())
		case request.Reachable && !request.Force && len(plan.Losses) > 0:
			t.Fatalf("data of a machine that is on is given up without -force:\n%s", plan.text())
		}
	})
}

func TestTheOnlyMemberMovesToTheSuccessor(t *testing.T) {
	on := func(isDisposable bool, hosts ...string) func(*Cluster) {
		return func(c *Cluster) {
			db := c.addDatabase(hosts...).Database
			db.State = databasepb.State_STATE_READY
			db.Spec = &databasepb.Spec{Placement: &databasepb.Placement{Swarm: "swarm"}, Disposable: isDisposable}
		}
	}
	replace := RemovalRequest{Reachable: true, Successor: "e"}
	moves := []string{"Set up e", "Copy database shop/db to e", "Drain c", "!Repair", "!loses", "!DNS"}
	runRemovals(t, map[string]removalCase{
		"one member":            {on(false, "c"), replace, moves},
		"after an interruption": {on(false, "e", "c"), replace, moves},
		"moved already":         {on(false, "e"), replace, []string{"!Copy"}},
		"three members":         {on(false, "a", "b", "c"), replace, []string{"Repair", "!Copy"}},
		"in a fork":             {on(true, "c"), replace, []string{"refused", "workspace destroy"}},
		"no successor":          {on(false, "c"), RemovalRequest{Reachable: true}, []string{"refused"}},
		"the only server":       {func(c *Cluster) { c.Members = c.Members[2:] }, replace, []string{"DNS records to e", "Drain c"}},
	})
}
