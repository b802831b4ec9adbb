package check

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"waypoint/api/machinepb"
	"waypoint/internal/mobility"
	"waypoint/rpc/diagnosis/inventory"
)

// randomCluster returns a cluster of one to seven machines, in which some things are down or badly placed.
func randomCluster(r *rand.Rand) *inventory.Cluster {
	names := []string{"a", "b", "c", "d", "e", "f", "g"}[:1+r.IntN(7)]
	c := healthy(names...)
	rarely := func() bool { return r.IntN(8) == 0 }
	for _, m := range c.Machines {
		m.Server.Responds = !rarely()
		m.Runner.Connected = !rarely()
	}
	for i := range r.IntN(3) {
		app := inventory.App{Ref: ref(fmt.Sprint("api", i)), Replicas: 1 + r.IntN(4)}
		if rarely() {
			app.Platform = mobility.Pinned
			app.Home = names[r.IntN(len(names))]
		}
		for range app.Replicas {
			instance := inventory.Instance{Machine: names[r.IntN(len(names))], Serves: !rarely()}
			if app.Home != "" {
				instance = inventory.Instance{Machine: app.Home, Serves: true}
			}
			app.Instances = append(app.Instances, instance)
		}
		c.Apps = append(c.Apps, app)
	}
	db := &c.Databases[0]
	db.NeedsReplica = len(db.Members) > 1 && !rarely()
	for i := 1; i < len(db.Members); i++ {
		db.Members[i].Standby = r.IntN(3) > 0
		if rarely() {
			db.Members[i] = inventory.Member{Machine: db.Members[i].Machine}
		}
	}
	return c
}

// working lists for each part of a cluster whether it works without a machine, which may be "". It is a model of what
// Raft, the swarm and the databases do, and shares no code with the check.
func working(c *inventory.Cluster, off string) []bool {
	servers, managers := 0, 0
	for _, m := range c.Machines {
		if m.Name != off && m.Server.Responds {
			servers++
		}
		if m.Name != off && m.Runner.Connected {
			managers++
		}
	}
	parts := []bool{2*servers > len(c.Machines), 2*managers > len(c.Machines)}
	for _, app := range c.Apps {
		serves := func(i inventory.Instance) bool { return i.Serves && i.Machine != off }
		parts = append(parts, slices.ContainsFunc(app.Instances, serves))
	}
	db := c.Databases[0]
	members, canLead := 0, false
	for _, m := range db.Members {
		if m.Serves() && m.Machine != off {
			members++
			canLead = canLead || m.Primary || m.Standby
		}
	}
	return append(parts, canLead && (members > 1 || !db.NeedsReplica))
}

func TestAMachineStopsSomethingIfAndOnlyIfTheModelSaysSo(t *testing.T) {
	safe := 0
	for seed := range uint64(3000) {
		c := randomCluster(rand.New(rand.NewPCG(seed, 0)))
		result := Run(c)
		before := working(c, "")
		allWork := !slices.Contains(before, false)
		for _, check := range result.GetMachines() {
			breaks := !slices.Equal(before, working(c, check.GetMachine()))
			found := has(check.GetFindings(), machinepb.Finding_EFFECT_STOPS)
			// In a cluster that is broken already, the check may find more than the model.
			if (breaks && !found) || (found && !breaks && allWork) || (breaks && result.GetSafe()) {
				t.Fatalf("seed %d: machine %s breaks something: %v; findings: %q", seed, check.GetMachine(), breaks, brief(result))
			}
			for _, f := range check.GetFindings() {
				mayBlock := f.IsOutage()
				if f.GetText() == "" || f.GetRemedy() == "" || (f.GetBlocksDrain() && !mayBlock) {
					t.Fatalf("seed %d: %v", seed, f)
				}
			}
		}
		if result.GetSafe() {
			safe++
		}
	}
	if safe < 100 || safe > 2900 {
		t.Errorf("%d of 3000 clusters are safe, so one of the results is hardly tested", safe)
	}
}

func TestAnOutageIsWhatTheModelDoesNotBringBack(t *testing.T) {
	onlyPauses := 0
	for seed := range uint64(3000) {
		c := randomCluster(rand.New(rand.NewPCG(seed, 1)))
		if slices.Contains(working(c, ""), false) {
			continue
		}
		result := Run(c)
		// The swarm starts each app that is not pinned again. Without a quorum it does not, but that is an outage anyway.
		c.Apps = slices.DeleteFunc(c.Apps, func(app inventory.App) bool { return app.Home == "" })
		for _, check := range result.GetMachines() {
			staysDown := slices.Contains(working(c, check.GetMachine()), false)
			if staysDown != hasOutage(check.GetFindings()) || (staysDown && result.GetSurvives()) {
				t.Fatalf("seed %d: something stays down: %v; %v", seed, staysDown, check)
			}
		}
		if result.GetSurvives() && !result.GetSafe() {
			onlyPauses++
		}
	}
	if onlyPauses < 100 {
		t.Errorf("only %d clusters have restarts and no outage", onlyPauses)
	}
}
