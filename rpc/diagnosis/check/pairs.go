package check

import (
	"fmt"
	"slices"
	"strings"

	"waypoint/api/clusterpb"
	"waypoint/api/machinepb"
	"waypoint/internal/amount"
	"waypoint/internal/placement"
	"waypoint/rpc/diagnosis/inventory"
)

// This file finds the harms that take two failures. Only the machines of an app, a volume or a database can harm it, so
// the time does not grow with the square of the cluster's size.

// votersForTwo is the size of the smallest group whose quorum survives two failures.
const votersForTwo = 5

// pair is two machines in the order of their names.
type pair [2]string

func (p pair) has(machine string) bool { return p[0] == machine || p[1] == machine }

// pairChecker adds the findings about pairs to a result.
type pairChecker struct {
	*inventory.Cluster
	result *machinepb.CheckResponse
}

// pairsOf returns all pairs among the named machines that are up.
func (k pairChecker) pairsOf(names []string) (all []pair) {
	names = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool {
		m := k.MachineOf(name)
		return m == nil || !m.Up()
	})
	for i, first := range names {
		for _, second := range names[i+1:] {
			all = append(all, pair{first, second})
		}
	}
	return all
}

// addPair records a finding about two machines.
func (k pairChecker) addPair(p pair, f *machinepb.Finding) {
	if k.Disposable[f.GetApp().GetProject()+"/"+f.GetApp().GetWorkspace()] {
		return
	}

	f.BlocksDrain = false
	compare := func(c *machinepb.PairCheck, p pair) int { return slices.Compare(c.GetMachines(), p[:]) }
	at, exists := slices.BinarySearchFunc(k.result.GetPairs(), p, compare)
	if !exists {
		k.result.Pairs = slices.Insert(k.result.Pairs, at, &machinepb.PairCheck{Machines: p[:]})
	}
	check := k.result.GetPairs()[at]
	check.Findings = append(check.Findings, f)
}

// checkPairs looks for what two failures stop, unless any two stop the servers.
func checkPairs(k *checker) {
	voters := k.newGroup(func(m *inventory.Machine) bool { return m.Server != nil && m.Server.Voter }, serverAvailable)
	if len(voters.machines) < votersForTwo {
		return
	}
	if up := len(voters.machines) - len(voters.absent); (clusterpb.Quorum{Voters: len(voters.machines), Up: up}).Spare() < 2 {
		text := fmt.Sprintf("two more failures can stop the servers, of which %d of %d are available", up, len(voters.machines))
		k.addGeneral(note(ServerQuorum, nil, text, voters.remedy(&inventory.Machine{}, "")))
		return
	}

	k.result.ToleratedFailures = 2
	pairChecker{k.Cluster, k.result}.run()
}

func (k pairChecker) run() {
	k.checkManagerPairs()
	for _, app := range k.Apps {
		k.checkAppPairs(app)
	}
	for _, volume := range k.Volumes {
		k.checkVolumePairs(volume)
	}
	for _, db := range k.Databases {
		k.checkDatabasePairs(db)
	}
	if shortage := inventory.MemoryShortage(k.Cluster, 2); shortage != nil {
		text := fmt.Sprintf("their instances use %s of memory, but the other machines have only %s free",
			amount.Bytes(shortage.Used), amount.Bytes(shortage.Free))
		k.addPair(pair(shortage.Machines), outage(Memory, nil, text, "add memory or a machine, or run fewer replicas"))
	}
	for _, check := range k.result.GetPairs() {
		check.Findings = gravestFirst(check.GetFindings())
	}
}

// namesWhere returns the names of the machines that meet a condition.
func (k pairChecker) namesWhere(condition func(*inventory.Machine) bool) (names []string) {
	for _, m := range k.Machines {
		if condition(m) {
			names = append(names, m.Name)
		}
	}
	return names
}

func (k pairChecker) checkManagerPairs() {
	available := k.namesWhere(func(m *inventory.Machine) bool { return isManager(m) && runnerAvailable(m) })
	total, left := max(k.SwarmManagers, len(available)), len(available)-2
	if left > total/2 {
		return
	}

	for _, p := range k.pairsOf(available) {
		text := fmt.Sprintf("the swarm's managers lose their quorum (%d of %d left)", left, total)
		k.addPair(p, outage(ManagerQuorum, nil, text, `see "waypoint machine list": each machine with a server should be a manager`))
	}
}

// checkAppPairs finds an app that only two machines can run.
func (k pairChecker) checkAppPairs(app inventory.App) {
	able := k.namesWhere(func(m *inventory.Machine) bool { return takesInstances(m) && m.Matches(app.Placement) })
	if app.Replicas == 0 || !app.Platform.Moves() || len(able) != 2 {
		return
	}

	text := fmt.Sprintf("%s stops: no other machine matches its placement (%s)",
		inventory.Title("app", app.Ref), placement.Describe(app.Placement))
	remedy := `label a third machine with "waypoint machine label", or change the app's placement`
	for _, p := range k.pairsOf(able) {
		k.addPair(p, outage(BoundApp, app.Ref, text, remedy))
	}
}

// checkVolumePairs finds the copies without which no other takes over from the writer.
func (k pairChecker) checkVolumePairs(volume inventory.Volume) {
	v, name := volume.Copies, inventory.Title("volume", volume.Ref)
	remedy := "wait for its copies to catch up: " + seeVolumes
	if v.GetOptions().GetCopies() < 3 {
		remedy = "set copies = 3 in its block"
	} else if v.GetWantedAcks() == 0 {
		remedy = `finalize the upgrade: see "waypoint help upgrade"`
	}

	for _, p := range k.pairsOf(append(slices.Clone(v.GetConfirmers()), v.GetWriter())) {
		switch {
		case !p.has(v.GetWriter()) || v.SurvivesWithout(p.has):
		case len(v.GetConfirmers()) == 1:
			k.addPair(p, loss(NoCurrentCopy, volume.Ref, name+" has no other copy that is up to date", remedy))
		default:
			k.addPair(p, outage(NoTakeover, volume.Ref, name+" stops: no other copy is known to have all confirmed writes", remedy))
		}
	}
}

// checkDatabasePairs finds the members without which a database has no primary, or its primary no replica.
func (k pairChecker) checkDatabasePairs(db inventory.Database) {
	serving := slices.DeleteFunc(slices.Clone(db.Members), func(m inventory.Member) bool { return !m.Serves() })
	var machines []string
	for _, m := range serving {
		machines = append(machines, m.Machine)
	}

	name, remedy := inventory.Title("database", db.Ref), awaitMember
	if len(serving) == len(db.Members) {
		remedy = `remove "members = 3" from its block if it has that, and run "waypoint up", after which it gets a fourth member`
	}
	for _, p := range k.pairsOf(machines) {
		left := slices.DeleteFunc(slices.Clone(serving), func(m inventory.Member) bool { return p.has(m.Machine) })
		switch {
		case !slices.ContainsFunc(left, func(m inventory.Member) bool { return m.Primary || m.Standby }):
			k.addPair(p, outage(NoSyncReplica, db.Ref, name+" stops: no other member has all confirmed writes", remedy))
		case db.NeedsReplica && len(left) < 2:
			k.addPair(p, outage(NoSyncReplica, db.Ref, name+" takes no writes: its primary would have no replica", remedy))
		}
	}
}

// concludePairs sets how many machines can fail, and says so in the summary. The other verdicts must be set.
func concludePairs(result *machinepb.CheckResponse) {
	var pairs []string
	for _, check := range result.GetPairs() {
		pairs = append(pairs, strings.Join(check.GetMachines(), "+"))
	}

	switch {
	case !result.GetSurvives():
		result.ToleratedFailures = 0
	case len(pairs) > 0:
		result.ToleratedFailures = 1
		result.Summary += " Not any two can: something stops without " + enumerate(pairs, "or") + "."
	case result.GetToleratedFailures() == 2:
		result.Summary = "Any two machines can fail safely."
	default:
		result.ToleratedFailures = 1
	}
}
