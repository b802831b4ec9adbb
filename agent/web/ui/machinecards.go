package ui

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/internal/amount"
)

// These limits keep a machine's card short. The machine's own page has the rest.
const (
	workloadsOnCard = 8
	findingsOnCard  = 5
)

// machineCard is a machine with what runs on it, as the start page and the cluster's page show it.
type machineCard struct {
	Name, Addr string
	Up, Leader bool
	State      state
	Meters     []machineResource
	Workloads  []workloadRow
	More       int      // how many workloads are left out
	IfOff      *outlook // nil if the machine is off, or was not checked
}

// workloadRow is an app, a member of a database, or a volume on a machine.
type workloadRow struct {
	Kind, Name, Path, Role string
	Writes                 bool  // it is the primary of a database, or the writer of a volume
	IfOff                  state // what happens to it if the machine goes off
}

// outlook says what happens if a machine goes off.
type outlook struct {
	Summary  state
	Findings shortList[*machinepb.Finding]
}

// machineCards returns a card for each machine. The cards have outlooks if the list has a check.
func machineCards(list *machinepb.ListResponse) []machineCard {
	checks := map[string]*machinepb.Check{}
	for _, check := range list.GetCheck().GetMachines() {
		checks[check.GetMachine()] = check
	}
	var cards []machineCard
	for _, status := range list.GetMachines() {
		if isOnlyLocalServer(status) {
			continue
		}
		machine := status.GetMachine()
		card := machineCard{
			Name:   machine.GetName(),
			Addr:   machine.GetAddr(),
			Up:     status.GetUp(),
			State:  machineState(status, list.GetCauses()),
			Leader: slices.Contains(status.GetRoles(), "leader"),
		}
		card.addWorkloads(status.GetWorkloads())
		if card.Up {
			card.Meters = machineResources(machine.GetFacts())
		}
		if check := checks[card.Name]; check != nil && card.Up {
			card.IfOff = newOutlook(status.GetWorkloads(), check.GetFindings())
		}
		cards = append(cards, card)
	}
	return cards
}

// isOnlyLocalServer reports whether an entry of the list is no machine of its own, but a server on a loopback address.
func isOnlyLocalServer(status *machinepb.Status) bool {
	isLocal := net.ParseIP(status.GetMachine().GetAddr()).IsLoopback()
	return isLocal && !status.GetRegistered() && len(status.GetWorkloads()) == 0
}

// machineState says "Off" only if a cause does, because a machine can outlive its server and its runner.
func machineState(status *machinepb.Status, causes []*deploymentpb.Cause) state {
	switch {
	case hasCause(causes, status.GetMachine().GetName()), status.GetMachine().GetDrain() != nil:
		return serviceState(status)
	case !status.GetUp():
		return failure("Does not respond")
	case len(status.GetProblems()) > 0:
		return warning("Needs attention")
	}
	return usual("In service")
}

// addWorkloads adds the machine's workloads. Of too many, it takes those that depend most on the machine.
func (c *machineCard) addWorkloads(all []*machinepb.Workload) {
	if len(all) > workloadsOnCard {
		c.More = len(all) - workloadsOnCard
		all = slices.SortedStableFunc(slices.Values(all), func(a, b *machinepb.Workload) int {
			return cmp.Compare(dependence(b), dependence(a))
		})
		all = all[:workloadsOnCard]
	}
	for _, w := range all {
		c.Workloads = append(c.Workloads, newWorkloadRow(w, c.Up))
	}
}

func newWorkloadRow(w *machinepb.Workload, isUp bool) workloadRow {
	row := workloadRow{
		Kind:   w.GetKind(),
		Name:   appName(w.GetApp()),
		Path:   partPath(w.GetKind(), w.GetApp()),
		Role:   w.GetRole(),
		Writes: isUp && takesWrites(w),
		IfOff:  outcomeState(w),
	}
	if w.GetKind() == "app" {
		row.Role = amount.Count(w.GetInstances(), "instance")
	}
	return row
}

func takesWrites(w *machinepb.Workload) bool {
	return w.GetRole() == "primary" || w.GetRole() == "writer"
}

// dependence ranks workloads by how much users would notice the loss of their machine.
func dependence(w *machinepb.Workload) int {
	switch {
	case w.GetIfOff() == machinepb.Workload_OUTCOME_STOPS:
		return 2
	case takesWrites(w):
		return 1
	}
	return 0
}

// outcomeState says what happens to a workload if its machine goes off.
func outcomeState(w *machinepb.Workload) state {
	switch w.GetIfOff() {
	case machinepb.Workload_OUTCOME_STOPS:
		return failure("stops")
	case machinepb.Workload_OUTCOME_CONTINUES:
		return inactive("goes on elsewhere")
	case machinepb.Workload_OUTCOME_MOVES:
		word := "moves"
		if to := w.GetMovesTo(); len(to) == 1 || len(to) == 2 {
			word += " to " + strings.Join(to, " or ")
		}
		return state{Kind: "moves", Mark: "→", Word: word}
	}
	return state{}
}

func newOutlook(workloads []*machinepb.Workload, findings []*machinepb.Finding) *outlook {
	o := &outlook{Findings: newShortList(findings, findingsOnCard)}
	outcomes := map[machinepb.Workload_Outcome]int{}
	for _, w := range workloads {
		outcomes[w.GetIfOff()]++
	}
	var gravest machinepb.Finding_Effect
	for _, f := range findings {
		gravest = max(gravest, f.GetEffect())
	}
	moves := outcomes[machinepb.Workload_OUTCOME_MOVES]
	switch {
	case gravest == machinepb.Finding_EFFECT_LOSES:
		o.Summary = warning("data is at risk")
	case gravest == machinepb.Finding_EFFECT_STOPS, outcomes[machinepb.Workload_OUTCOME_STOPS] > 0:
		o.Summary = warning("something stops")
	case moves > 0:
		o.Summary = usual(fmt.Sprintf("nothing stops, %d would move", moves))
	default:
		o.Summary = usual("nothing stops")
	}
	return o
}
