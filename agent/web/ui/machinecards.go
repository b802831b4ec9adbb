package ui

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/api/volumepb"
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
	Spare      bool
	ByHand     string // what was set up by hand there; empty for a machine of "waypoint machine"
	State      state
	Meters     []machineResource
	Workloads  []workloadRow
	More       int // how many workloads are left out
	Copies     copiesRow
	IfOff      *outlook // nil if the machine is off, or was not checked
}

// NeedsAttention reports whether something is wrong on the machine now.
func (c machineCard) NeedsAttention() bool {
	return c.State.needsAttention() || c.Copies.State.needsAttention()
}

// copiesRow sums up the copies that a machine keeps of the volumes of other machines.
type copiesRow struct {
	Volumes string // how many; empty if there are none
	State   state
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
func machineCards(list *machinepb.ListResponse, volumes []*volumepb.Volume, a *attention) []machineCard {
	checks := map[string]*machinepb.Check{}
	for _, check := range list.GetCheck().GetMachines() {
		checks[check.GetMachine()] = check
	}
	var cards []machineCard
	for _, status := range list.GetMachines() {
		machine := status.GetMachine()
		card := machineCard{
			Name:   machine.GetName(),
			Addr:   machine.GetAddr(),
			Up:     status.GetUp(),
			State:  machineState(status, list.GetCauses()),
			Leader: slices.Contains(status.GetRoles(), "leader"),
			Spare:  machine.GetSpare(),
		}
		if !status.GetRegistered() {
			card.ByHand = "A runner"
			if machine.GetServer() != "" {
				card.ByHand = "A server"
			}
		}
		problem := cmp.Or(a.worst("machine", card.Name), a.worst("server", machine.GetServer()))
		if problem != nil && card.State.Mark == "" {
			card.State = problemState(problem, "Needs attention")
		}
		card.addWorkloads(slices.DeleteFunc(slices.Clone(status.GetWorkloads()), isCopy))
		card.addCopies(volumes)
		if card.Up {
			card.Meters = machineResources(machine.GetFacts())
		}
		if check := checks[card.Name]; check != nil && card.Up {
			card.IfOff = newOutlook(status.GetWorkloads(), check.GetFindings())
			if !failsCheck(list) {
				card.muteOutlook()
			}
		}
		cards = append(cards, card)
	}
	return cards
}

// muteOutlook takes the colors from what would stop, but does not count for the check, such as a preview.
func (c *machineCard) muteOutlook() {
	c.IfOff.Summary = usual(c.IfOff.Summary.Word)
	for i, w := range c.Workloads {
		if w.IfOff.needsAttention() {
			c.Workloads[i].IfOff = inactive(w.IfOff.Word)
		}
	}
}

func isCopy(w *machinepb.Workload) bool {
	return w.GetKind() == "volume" && w.GetRole() != "" && !takesWrites(w)
}

// addCopies sums up the machine's copies. They are a warning only if the servers find a problem with their volumes.
func (c *machineCard) addCopies(volumes []*volumepb.Volume) {
	total := 0
	exceptions := map[string]int{}
	color := usual
	for _, v := range volumes {
		copies := v.GetCopies()
		if copies.Holder(c.Name) == nil || copies.GetWriter() == c.Name {
			continue
		}
		total++
		switch {
		case copies.Holder(c.Name).GetLeaving():
			exceptions["to delete"]++
			continue
		case copies.Damage(c.Name) != nil:
			exceptions["damaged"]++
		case !c.Up || !slices.Contains(copies.GetConfirmers(), c.Name):
			exceptions["behind"]++
		default:
			continue
		}
		if v.GetProblem() != "" && c.Up {
			color = warning
		}
	}
	var words []string
	for _, word := range slices.Sorted(maps.Keys(exceptions)) {
		words = append(words, fmt.Sprint(exceptions[word], " ", word))
	}
	if total > 0 {
		c.Copies = copiesRow{amount.Count(total, "volume"), color(cmp.Or(strings.Join(words, ", "), "up to date"))}
	}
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
		Role:   w.RoleText(),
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
		return inactive("continues elsewhere")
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
	pause := machinepb.LongestPause(findings)
	moves := outcomes[machinepb.Workload_OUTCOME_MOVES]
	switch {
	case slices.ContainsFunc(findings, (*machinepb.Finding).IsLoss):
		o.Summary = warning("data is at risk")
	case slices.ContainsFunc(findings, (*machinepb.Finding).IsOutage), outcomes[machinepb.Workload_OUTCOME_STOPS] > 0:
		o.Summary = warning("something stops")
	case pause > 0:
		o.Summary = usual("a pause of about " + amount.Span(pause))
	case moves > 0:
		o.Summary = usual(fmt.Sprintf("nothing stops, %d would move", moves))
	default:
		o.Summary = usual("nothing stops")
	}
	return o
}
