package sim

import (
	"slices"
	"time"

	"waypoint/api/jobpb"
	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
)

// partialFault is a fault of a machine that stays on. Fewer than half of the machines have one at a time. Exactly one of the last three
// fields is set.
type partialFault struct {
	since, until time.Time
	peer         *machine // at the other end of a broken link
	docker       linkpb.Observation_Docker
	disk         linkpb.Observation_Disk
}

// partialFault returns the fault that a machine has now, or nil.
func (m *machine) partialFault() *partialFault {
	if m.fault == nil || !time.Now().Before(m.fault.until) {
		return nil
	}
	return m.fault
}

func (m *machine) diskStalls() bool {
	f := m.partialFault()
	return f != nil && f.disk == linkpb.Observation_DISK_STALLS
}

func breakLink(w *world) bool {
	ends := w.random.Perm(len(w.machines))
	m, peer := w.machines[ends[0]], w.machines[ends[1]]
	return failInPart(m, "loses its link to "+peer.name, partialFault{peer: peer})
}

func stopDocker(w *world) bool {
	return failInPart(pick(w, w.machines...), "loses Docker", partialFault{docker: linkpb.Observation_DOCKER_STOPPED})
}

func stallDisk(w *world) bool {
	return failInPart(pick(w, w.machines...), "can no longer write", partialFault{disk: linkpb.Observation_DISK_STALLS})
}

func failInPart(m *machine, what string, f partialFault) bool {
	w := m.w
	faulty := slices.DeleteFunc(slices.Clone(w.machines), func(other *machine) bool { return other.fault == nil })
	if m.fault != nil || len(faulty) >= (len(w.machines)-1)/2 {
		return false
	}

	f.since = time.Now()
	f.until = f.since.Add(w.upTo(pick(w, 10*time.Second, 2*time.Minute)))
	m.fault = &f
	w.happen("FAULT: machine %s %s", m.name, what)
	return true
}

// brokenSince returns since when the link between two machines is broken, or the zero time.
func brokenSince(a, b *machine) time.Time {
	if a.isCutOff() != b.isCutOff() {
		return a.w.partition.since
	}
	for _, ends := range [][2]*machine{{a, b}, {b, a}} {
		if f := ends[0].partialFault(); f != nil && f.peer == ends[1] {
			return f.since
		}
	}
	return time.Time{}
}

// silenceAt returns for how long one machine has not heard from another.
func silenceAt(listener, m *machine) time.Duration {
	if since := brokenSince(listener, m); !since.IsZero() {
		return max(time.Since(since), m.silence())
	}
	return m.silence()
}

// takesRounds reports whether rounds pass between a machine and a peer that is on.
func takesRounds(m, peer *machine) bool {
	return m.isOn && !m.diskStalls() && !peer.diskStalls() && brokenSince(m, peer).IsZero()
}

// observe returns what the service of a machine answers the leader.
func observe(leader, m *machine) (seen *linkpb.Observation, answers bool) {
	if !m.isOn || !brokenSince(leader, m).IsZero() {
		return nil, false
	}

	seen = &linkpb.Observation{}
	if f := m.partialFault(); f != nil {
		seen.Docker = f.docker
		seen.Disk = f.disk
	}
	for _, peer := range m.w.machines {
		if peer != m {
			misses := uint32(silenceAt(m, peer) / time.Second)
			seen.Contacts = append(seen.Contacts, &linkpb.Contact{Machine: peer.name, Misses: misses})
		}
	}
	return seen, true
}

// noteAutomaticDrain counts what the drain of an impaired machine meets. Such a drain waits for no job.
func noteAutomaticDrain(m *machine) {
	w, drain := m.w, m.row().GetDrain()
	if !w.tx.MachineStatus(m.name).DrainedForFault && !drain.IsAutomatic() {
		return
	}
	m.drainAwaits = nil
	if drain.GetReason() != machinepb.Drain_REASON_IMPAIRED {
		w.reach("an impairment during an admin's drain")
		return
	}

	w.reach("an automatic drain")
	if len(w.tx.Updates()) > 0 {
		w.reach("an automatic drain during an update")
	}
	if slices.ContainsFunc(activeJobs(w), func(job *jobpb.Job) bool { return job.GetSpec().RestoresWorkspace() }) {
		w.reach("an automatic drain during a restore")
	}
}
