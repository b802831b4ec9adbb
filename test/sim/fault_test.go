package sim

import (
	"slices"
	"time"

	"waypoint/api/commandpb"
	"waypoint/internal/ids"
)

// faults says how often things fail in a run.
type faults struct {
	areOn bool
	// rate is the probability of a fault in a busy round. toolFactor scales that of a failure of Docker or another tool.
	rate, toolFactor float64
}

// fault is something that happens to the cluster. It reports false if it cannot happen now. Each must happen in some run.
type fault struct {
	name   string
	inject func(*world) bool
}

func allFaults() []fault {
	return []fault{
		{"a power cut", cutPower},
		{"a broken link", breakLink},
		{"the end of Docker", stopDocker},
		{"a disk that stalls", stallDisk},
		{"the crash of a runner", crashRunner},
		{"the loss of a job's lease", loseLease},
		{"a change of the leader", deposeLeader},
	}
}

func (f *faults) begin(w *world) {
	*f = faults{areOn: true, rate: pick(w, 0, 0.01, 0.03, 0.06), toolFactor: pick(w, 0, 0.3, 1.0)}
}

func (f *faults) end(w *world) {
	*f = faults{}
	w.tracef("the faults end")
}

// breaks decides whether a tool fails.
func (w *world) breaks(probability float64) bool { return w.chance(probability * w.faults.toolFactor) }

func injectFault(w *world) {
	if !w.chance(w.faults.rate) {
		return
	}
	f := pick(w, allFaults()...)
	if len(w.machines) >= 5 && w.chance(0.4) {
		f = pick(w, pairFaults()...)
	}
	if f.inject(w) {
		w.reach(f.name)
	}
}

func cutPower(w *world) bool {
	m := pick(w, w.machines...)
	if !m.isOn {
		return false
	}
	w.happen("FAULT: machine %s loses power", m.name)
	m.powerOff(w.upTo(pick(w, 5*time.Second, 30*time.Second, 3*time.Minute)))
	return true
}

// anyAttempt returns an attempt that runs, or nil.
func anyAttempt(w *world) *attempt {
	var all []*attempt
	for _, m := range w.machines {
		all = append(all, m.attempts...)
	}
	all = slices.DeleteFunc(all, func(a *attempt) bool { return a.ended })
	if len(all) == 0 {
		return nil
	}
	return pick(w, all...)
}

func crashRunner(w *world) bool {
	a := anyAttempt(w)
	if a != nil {
		w.happen("FAULT: the runner on %s crashes", a.host.name)
		a.host.stopRunner()
	}
	return a != nil
}

func loseLease(w *world) bool {
	a := anyAttempt(w)
	if a != nil {
		w.happen("FAULT: %s cannot renew its lease", a.name)
		a.stop()
	}
	return a != nil
}

func deposeLeader(w *world) bool {
	if w.leader == nil {
		return false
	}
	w.happen("FAULT: the leader loses its majority")
	endTerm(w)
	return true
}

// pauseBefore pauses a process that is about to send a command. If the process ends meanwhile, the command is on its
// way, and arrives when the cluster has given up on the sender. checkResult expects its refusal.
func pauseBefore(p *process, command *commandpb.Command) {
	isKilled := true
	defer func() {
		if isKilled && p.faults.areOn {
			spawn(p.world, p.name+", late", func(p *process) { deliverLate(p, command) })
		}
	}()
	p.pause()
	isKilled = false
}

func deliverLate(p *process, command *commandpb.Command) {
	if command.GetTerm() == 0 {
		command.RequestId = ids.New()
	}
	if p.waitUntil(time.Minute, func() bool { return isStale(p.world, p.tx, command) }) {
		p.sleep(p.upTo(5 * time.Second)) // By then, the next attempt may run.
		p.apply(p.name, command)
		p.reach("a late command")
	}
}
