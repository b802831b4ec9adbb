package ui

import (
	"fmt"

	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/client/prepare"
	"waypoint/errs"
	"waypoint/internal/amount"
)

// machinePage is the page of a machine.
type machinePage struct {
	*machinepb.Status
	Name, Path string
	State      state
	Progress   string      // what its drain waits for
	Causes     []causeCard // its own, while it is off or drained
	Resources  []machineResource
	Work       []workloadRow
	Findings   []*machinepb.Finding // what happens if it goes off

	CanDrain, CanResume, CanReboot bool
}

// machineResource is how much of its CPU, memory or disk a machine uses.
type machineResource struct {
	Name, Used, Total string
	Percent           uint64
}

func loadMachine(v *view) (any, error) { return readMachine(v) }

func readMachine(v *view) (*machinePage, error) {
	name := v.PathValue("name")
	answer, err := machinepb.NewMachineServiceClient(v.conn).List(v.ctx, &machinepb.ListRequest{Check: true})
	if err != nil {
		return nil, err
	}
	s := prepare.StatusOfMachine(answer.GetMachines(), name)
	if s == nil {
		return nil, errs.New(errs.NotFound, "the cluster has no server or runner on a machine %s", name)
	}
	drain := s.GetMachine().GetDrain()
	isDrained := drain != nil && drain.GetPhase() != machinepb.Drain_PHASE_RESUMING
	p := &machinePage{
		Status:    s,
		Name:      name,
		Path:      machinePath(name),
		State:     machineState(s, answer.GetCauses()),
		Progress:  prepare.DescribeDrainProgress(drain),
		CanDrain:  s.GetRegistered() && !isDrained,
		CanResume: isDrained,
		CanReboot: prepare.CheckReboot(name, s) == nil && !prepare.IsRebooting(s.GetMachine()),
	}
	if s.GetUp() {
		p.Resources = machineResources(s.GetMachine().GetFacts())
	}
	for _, w := range s.GetWorkloads() {
		p.Work = append(p.Work, newWorkloadRow(w, s.GetUp()))
	}
	for _, cause := range answer.GetCauses() {
		if cause.GetMachine() == name {
			p.Causes = v.causeCards(deploymentpb.Causes{cause})
		}
	}
	for _, check := range answer.GetCheck().GetMachines() {
		if check.GetMachine() == name {
			p.Findings = check.GetFindings()
		}
	}
	if answer.GetCheck().GetOnlyMachine() {
		p.Findings = machinepb.DespiteMoreMachines(p.Findings)
	}
	return p, nil
}

// serviceState says whether a machine is in service.
func serviceState(s *machinepb.Status) state {
	phase := s.GetMachine().GetDrain().GetPhase()
	switch {
	case prepare.IsRebooting(s.GetMachine()) && phase == machinepb.Drain_PHASE_DRAINED:
		return busy("Rebooting")
	case s.GetMachine().GetImpairment() != nil:
		return failure("Impaired")
	case !s.GetUp():
		return failure("Down")
	case phase == machinepb.Drain_PHASE_DRAINING:
		return busy("Draining")
	case phase == machinepb.Drain_PHASE_DRAINED:
		return warning("Drained")
	case phase == machinepb.Drain_PHASE_RESUMING:
		return busy("Resuming")
	}
	return usual("In service")
}

func machineResources(facts *machinepb.Facts) (list []machineResource) {
	if facts != nil && facts.CpuPercent != nil {
		percent := uint64(facts.GetCpuPercent())
		cpus := amount.Count(facts.GetCpus(), "CPU")
		list = append(list, machineResource{"CPU", fmt.Sprint(percent, "%"), cpus, percent})
	}
	add := func(name string, free, total uint64) {
		if total > 0 {
			used := total - min(free, total)
			list = append(list, machineResource{name, amount.Bytes(used), amount.Bytes(total), used * 100 / total})
		}
	}
	add("Memory", facts.GetMemoryAvailableBytes(), facts.GetMemoryBytes())
	add("Disk", facts.GetDiskFreeBytes(), facts.GetDiskBytes())
	return list
}

// Effect says how bad a finding is.
func (*machinePage) Effect(f *machinepb.Finding) state {
	switch {
	case f.IsLoss():
		return failure("Data at risk")
	case f.IsOutage():
		return warning("Stops")
	case f.Pause() > 0:
		return usual("Pause")
	}
	return usual("Note")
}
