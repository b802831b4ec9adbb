package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/nodepb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/fsm/state"
	"waypoint/protocol"
	"waypoint/version"
)

// detachAfter is how long the cluster takes the runner of a machine that is off for attached.
const detachAfter = 30 * time.Second

// machine has a server, a machine service and a runner. All three have the machine's name.
type machine struct {
	w              *world
	name           string
	isOn           bool
	offAt, bootsAt time.Time
	boots, runners int
	fault          *partialFault // the last one, which may have ended
	bootID         string
	runnerID       string
	formerRunners  []string // those that have ended, and that the cluster takes for attached
	attempts       []*attempt
	replicas       map[string]*replica // by volume ID
	packages       *machinepb.Packages
	rebootedFor    string   // the ID of a drain
	drainAwaits    []string // the IDs of the jobs that were changing its data when a drain was asked for
	// idleAt is the version of the world in which the machine has had nothing to do.
	idleAt uint64
}

func newMachine(w *world, name string) *machine {
	return &machine{w: w, name: name, replicas: map[string]*replica{}, packages: &machinepb.Packages{}}
}

func (w *world) machine(name string) *machine {
	return w.machines[slices.IndexFunc(w.machines, func(m *machine) bool { return m.name == name })]
}

func (w *world) machineNames() (names []string) {
	for _, m := range w.machines {
		names = append(names, m.name)
	}
	return names
}

func (m *machine) row() *machinepb.Machine { return m.w.tx.Machine(m.name) }
func (m *machine) serviceToken() string    { return "machine-" + m.name }
func (m *machine) runnerToken() string     { return "runner-" + m.name }

func (m *machine) node() *clusterpb.Node {
	return &clusterpb.Node{Id: m.name, Name: m.name, BootId: m.bootID}
}

// silence returns for how long the machine has not answered.
func (m *machine) silence() time.Duration {
	if m.isOn {
		return 0
	}
	return time.Since(m.offAt)
}

func (m *machine) boot() {
	m.boots++
	m.bootID = fmt.Sprint("boot", m.boots)
	m.isOn = true
	m.w.happen("machine %s boots", m.name)
}

// powerOff loses all that the machine has not synced.
func (m *machine) powerOff(downtime time.Duration) {
	m.isOn = false
	m.offAt = time.Now()
	m.bootsAt = m.offAt.Add(downtime)
	m.stopRunner()
	for _, r := range m.replicas {
		r.crash(m.w)
	}
	electLeader(m.w)
}

func (m *machine) followPower() {
	if m.fault != nil && m.partialFault() == nil {
		m.fault = nil
		m.w.happen("the fault of machine %s ends", m.name)
	}
	if !m.isOn && !time.Now().Before(m.bootsAt) && m.boots > 0 {
		m.boot()
	}
}

func (m *machine) stopRunner() {
	for _, a := range m.attempts {
		a.stop()
	}
	m.attempts = nil
	if m.runnerID != "" {
		m.formerRunners = append(m.formerRunners, m.runnerID)
	}
	m.runnerID = ""
}

// step does one thing that is due, and reports whether there was any.
func (m *machine) step() bool {
	if m.isCutOff() {
		return time.Since(m.w.partition.since) >= detachAfter && m.detachRunner()
	}
	if !m.isOn || m.w.leader == nil {
		return m.silence() >= detachAfter && m.detachRunner()
	}
	if m.idleAt == m.w.version {
		return false
	}
	if m.reportFacts() || m.detachRunner() || m.attachRunner() || m.startAttempt() || m.keepVolumes() || m.rebootIfDue() {
		return true
	}
	maps.DeleteFunc(m.w.storage.spares, func(s spare, fetched fetchedFiles) bool {
		return s.machine == m.name && time.Now().After(fetched.expiresAt)
	})
	m.idleAt = m.w.version
	return false
}

// send applies a command of the machine, which the cluster has no reason to refuse.
func (m *machine) send(token string, kind proto.Message) bool {
	if err := m.w.send("machine "+m.name, token, kind); err != nil {
		m.w.violate("the cluster refuses a command of machine %s: %v", m.name, err)
	}
	return true
}

// reportFacts reports a boot, and looks for updates or installs them when a round of patching asks for that.
func (m *machine) reportFacts() bool {
	row := m.row()
	round := m.w.tx.PatchRound()
	switch {
	case m.w.tx.Node(m.name).GetBootId() != m.bootID:
		return m.send(commandpb.NodeTokenID(m.name), &commandpb.NodeUpsert{Node: m.node()})
	case row.GetFacts().GetBootId() != m.bootID:
	case round.Runs() && m.packages.GetRoundId() != round.GetId():
		m.packages = &machinepb.Packages{RoundId: round.GetId(), Updates: uint32(m.w.random.IntN(2))}
	case row.GetDrain().Installs() && m.packages.GetDrainId() != row.GetDrain().GetId():
		if round.Runs() && round.GetRebootOnly() {
			m.w.violate("machine %s installs updates in a round of reboots", m.name)
		}
		m.packages = &machinepb.Packages{RoundId: round.GetId(), DrainId: row.GetDrain().GetId(), CheckedAt: timestamppb.Now()}
		if m.w.breaks(0.2) {
			m.packages.InstallError = "the package manager has failed"
		}
	default:
		return false
	}
	const plenty = 1 << 40
	return m.send(m.serviceToken(), &commandpb.MachineReport{Facts: &machinepb.Facts{
		BootId:               m.bootID,
		Store:                &copiespb.StoreFacts{Key: []byte(m.name), LimitBytes: plenty, MakesClones: m.w.shape.makesClones},
		Packages:             m.packages,
		MemoryAvailableBytes: plenty,
		DiskFreeBytes:        plenty,
		Confines:             true,
		Observes:             true,
		KeepsOffline:         true,
	}})
}

func (m *machine) rebootIfDue() bool {
	drain := m.row().GetDrain()
	isForReboot := drain.GetReason() == machinepb.Drain_REASON_REBOOT && !drain.GetPatch()
	if !isForReboot || drain.GetPhase() != machinepb.Drain_PHASE_DRAINED || drain.GetBootId() != m.bootID {
		return false
	}
	checkReboot(m, drain)
	m.w.happen("machine %s reboots", m.name)
	m.powerOff(m.w.upTo(20 * time.Second))
	return true
}

func (m *machine) attachRunner() bool {
	if m.runnerID != "" {
		return false
	}
	m.runners++
	m.runnerID = fmt.Sprint(m.name, m.runners)
	return m.send(commandpb.NodeTokenID(m.name), &commandpb.RunnerAttach{Runner: &runnerpb.Runner{
		Id:         m.runnerID,
		Host:       m.name,
		Slots:      2,
		NodeId:     m.name,
		Generation: 1,
		TokenId:    m.runnerToken(),
		Build:      &versionpb.Build{Release: version.Release},
		SwarmRole:  runnerpb.SwarmRole_SWARM_ROLE_MANAGER,
	}})
}

func (m *machine) detachRunner() bool {
	if len(m.formerRunners) == 0 {
		return false
	}
	detach := &commandpb.RunnerDetach{Id: m.formerRunners[0], NodeId: m.name, Generation: 1}
	m.formerRunners = m.formerRunners[1:]
	return m.send(commandpb.NodeTokenID(m.name), detach)
}

// startAttempt starts a job that the leader has assigned to the runner.
func (m *machine) startAttempt() bool {
	for _, job := range m.w.tx.JobsWorkedOn(m.runnerID) {
		isKnown := slices.ContainsFunc(m.attempts, func(a *attempt) bool { return a.isOf(job) })
		if !isKnown {
			a := newAttempt(m, job)
			m.attempts = append(m.attempts, a)
			renewLease(a)
			m.w.hasMoved = true
			return true
		}
	}
	return false
}

// renewLeases keeps the leases of all attempts, and stops those that have lost theirs.
func renewLeases(w *world) {
	for _, m := range w.machines {
		m.attempts = slices.DeleteFunc(m.attempts, func(a *attempt) bool { return a.ended && !isCurrent(w.tx, a) })
		for _, a := range m.attempts {
			renewLease(a)
		}
	}
}

func renewLease(a *attempt) {
	switch {
	case a.ended:
	case a.leader == nil:
		if time.Since(a.renewedAt) >= protocol.JobLease {
			a.stop()
		}
	case a.leader.jobs.Renew(a.ctx, []*nodepb.Renewal{{Fence: a.fence, RunnerId: a.job.GetRunnerId()}})[0]:
		a.renewedAt = time.Now()
	default:
		a.stop()
	}
}

func isCurrent(tx *state.Tx, a *attempt) bool {
	job := tx.Job(a.job.GetId())
	return job.GetState() == jobpb.State_STATE_RUNNING && a.isOf(job)
}
