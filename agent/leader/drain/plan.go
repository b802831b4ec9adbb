package drain

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/fsm/state"
	"waypoint/internal/amount"
)

const (
	// shutdownPatience is how long a drain waits for anything if its machine is already shutting down. The machine
	// goes off after 90 s, and its containers need some of that time to stop.
	shutdownPatience = time.Minute
	// shutdownServerPatience is how long the server of such a machine waits for the databases. It needs the remaining
	// time for visitors to forget its address.
	shutdownServerPatience = 20 * time.Second
	// forcedPatience is how long a forced drain waits for anything.
	forcedPatience = 2 * time.Minute
	// impairedPatience is how long the drain of an impaired machine waits for its volumes.
	impairedPatience = 30 * time.Second
	// lastJobPatience is how much longer such drains wait for the job that stops the containers.
	lastJobPatience = 3 * time.Minute

	// rejoinPatience is how long a drain waits for a former primary to become a replica. The member may be broken.
	rejoinPatience = 5 * time.Minute
	// dataPatience is how long a machine that resumes waits for its members of databases and its copies of volumes. One
	// that is broken must not hold the lock forever, and the check refuses the next drain if the data could not bear it.
	dataPatience = 15 * time.Minute

	// settleTime is how long the runner of a machine that has returned by itself must be attached before the machine
	// gets instances. A machine that keeps crashing gets none.
	settleTime = 30 * time.Second
	// A machine gets its share in at most so many jobs while it holds the lock, and in so many in one boot.
	maxSpreadsInDrain = 2
	maxSpreadsInBoot  = 4

	// The pause after a failed job begins with one of these times, and doubles a few times.
	retryInDrain = 5 * time.Second
	retryLater   = 30 * time.Second
	maxDoublings = 4

	// maxWaiting is how many lines of what a drain waits for are recorded.
	maxWaiting = 16
)

// steps is what the leader does next about a machine.
type steps struct {
	drainServer, undrainServer bool
	submit                     *jobpb.MachineWork // the job to queue
	awaitedJob                 string             // the ID of the job that may go on; all others are canceled
	resume                     bool

	waiting []string // each line completes "waiting for"
	failure string   // why the last job has failed
	done    bool     // the phase is over
	spread  bool     // the machine has got its share in this boot
}

// next decides what to do about a machine.
func next(v view) steps {
	drain := v.machine.GetDrain()
	neverWentDown := drain.GetReason() == machinepb.Drain_REASON_SHUTDOWN && v.runner != nil &&
		v.now.Sub(drain.GetStartedAt().AsTime()) > state.ShutdownLimit
	switch {
	case drain == nil:
		return v.withoutDrain()
	case drain.GetPhase() == machinepb.Drain_PHASE_RESUMING:
		return v.resuming()
	case neverWentDown:
		return steps{resume: true}
	case drain.GetPhase() == machinepb.Drain_PHASE_DRAINING && v.forFault:
		return v.takingOut()
	case drain.GetPostponed():
		return steps{waiting: v.work} // The state machine begins the drain when these jobs have ended.
	case drain.GetPhase() == machinepb.Drain_PHASE_DRAINING:
		return v.draining()
	}
	// A restart ends the drain of a server. After a reboot, the machine is about to resume, and an upgraded server drains itself.
	lasts := drain.GetReason() == machinepb.Drain_REASON_MANUAL || drain.IsAutomatic()
	return steps{drainServer: lasts && v.server.takesClients()}
}

func (s server) takesClients() bool { return s.node != nil && s.node.GetDrainedAt() == nil }

func (s server) isDrained() bool { return s.node.GetDrainedAt() != nil }

// elapsed returns how long the current phase of the machine's drain has lasted.
func (v view) elapsed() time.Duration { return v.now.Sub(v.machine.GetDrain().GetPhaseAt().AsTime()) }

// patience returns how long a drain waits for what should take over the machine's work.
func patience(drain *machinepb.Drain) time.Duration {
	switch {
	case drain.GetReason() == machinepb.Drain_REASON_SHUTDOWN:
		return shutdownPatience
	case drain.GetForce():
		return forcedPatience
	}
	return math.MaxInt64
}

// draining moves the server's work and the containers' work side by side.
func (v view) draining() (s steps) {
	drain := v.machine.GetDrain()
	overdue := v.elapsed() - patience(drain)
	patient := overdue < 0
	mayStop := overdue < lastJobPatience
	switch {
	case patient:
		s.waiting = slices.Concat(v.databases, v.volumes, v.work, v.runs)
	case v.alone && drain.GetPatch():
		// This drain is forced because nothing can replace the apps, not because it is urgent. So their work may finish,
		// within the time limit of the round.
		stopping := v.attempts(jobpb.MachineWork_ACTION_DRAIN)
		if stopping.active == nil {
			s.waiting = v.runs
		}
		mayStop = len(s.waiting) == 0 && (mayStop || stopping.failures == 0)
	}
	if v.hasSwarm && drain.GetReason() != machinepb.Drain_REASON_UPGRADE && mayStop {
		v.emptySwarmNode(&s, patient)
	}

	// A server switches the primaries whose streams it has, so its clients stay until the databases are done. A
	// change of the leader would prolong the pause of a volume that moves.
	dataHasMoved := len(v.databases)+len(v.volumes) == 0
	isShutdown := drain.GetReason() == machinepb.Drain_REASON_SHUTDOWN
	mayDrainServer := dataHasMoved || !patient || (isShutdown && v.elapsed() > shutdownServerPatience)
	s.drainServer = mayDrainServer && v.server.takesClients() && !v.server.status.GetStopped()
	if patient && (s.drainServer || v.server.isDrained()) {
		s.waiting = append(s.waiting, v.server.remaining()...)
	}
	s.waiting = append(s.waiting, v.apps...)
	s.done = len(s.waiting) == 0
	return s
}

// takingOut drains an impaired machine, and waits for nothing that it would have to do. An evacuation replaces its
// instances. Only a drain that an admin has asked for also stops the apps that cannot run elsewhere.
func (v view) takingOut() (s steps) {
	s.drainServer = v.server.takesClients()
	if v.elapsed() < impairedPatience {
		s.waiting = v.volumes
	}

	stopsAll := v.hasSwarm && !v.machine.GetDrain().IsAutomatic()
	if stopsAll && len(s.waiting) == 0 && v.elapsed() < lastJobPatience {
		v.emptySwarmNode(&s, false)
	}
	s.done = len(s.waiting) == 0
	return s
}

// emptySwarmNode starts replacements at once. It stops the machine's containers only when the drain waits for nothing
// that runs in them, which s.waiting says.
func (v view) emptySwarmNode(s *steps, patient bool) {
	stopping := v.attempts(jobpb.MachineWork_ACTION_DRAIN)
	hasBegunToStop := stopping.active != nil || stopping.succeeded
	if patient && !hasBegunToStop {
		prepared := v.alone || v.runJob(s, jobpb.MachineWork_ACTION_PREPARE, retryInDrain, "new instances on other machines")
		if v.elapsed() < rejoinPatience {
			s.waiting = append(s.waiting, v.rejoining...)
		}
		if !prepared || len(s.waiting) > 0 {
			return
		}
	}
	v.runJob(s, jobpb.MachineWork_ACTION_DRAIN, retryInDrain, "its containers to stop")
	if s.submit != nil {
		s.submit.Force = !patient || v.alone
	}
}

// remaining says why the server cannot stop yet.
func (s server) remaining() (lines []string) {
	status := s.status
	switch {
	case status.GetStopped():
		return nil
	case !s.isDrained():
		return []string{"its server to be drained"}
	}
	if status.GetLeader() {
		lines = append(lines, "another server to become the leader")
	}
	if status.GetInstances()+status.GetRunners() > 0 {
		lines = append(lines, "the clients of its server to move")
	}
	if status.GetDnsWait() != nil {
		lines = append(lines, "visitors to forget its address")
	}
	// With two voters there is never a quorum without this server, which the check has told the admin.
	missing := int(status.GetNeeded()) - int(status.GetReady())
	if missing > 0 && status.GetNeeded() < status.GetVoters() {
		lines = append(lines, amount.Count(missing, "more server")+" to be up, for a quorum")
	}
	return lines
}

// resuming gives the machine its work back.
func (v view) resuming() (s steps) {
	s.undrainServer = v.server.isDrained()
	if s.undrainServer || !v.server.caughtUp {
		s.waiting = append(s.waiting, "its server")
	}
	needsSwarm := v.hasSwarm && (v.paused || v.machine.GetDrain().GetReason() != machinepb.Drain_REASON_UPGRADE)
	switch {
	case v.runner == nil:
		s.waiting = append(s.waiting, "its runner")
	case v.runner.GetSwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_NONE && v.hasSwarm:
		s.waiting = append(s.waiting, "its Docker engine to be in the swarm")
	case needsSwarm:
		v.fillSwarmNode(&s)
	}
	if v.elapsed() < dataPatience {
		s.waiting = slices.Concat(s.waiting, v.databases, v.volumes)
	}
	s.done = len(s.waiting) == 0
	s.spread = s.done && v.attempts(jobpb.MachineWork_ACTION_SPREAD).succeeded
	return s
}

// fillSwarmNode lets the swarm use the machine, and moves instances to it. The first must succeed. The second may fail
// because of an app that is broken anyway.
func (v view) fillSwarmNode(s *steps) {
	if !v.runJob(s, jobpb.MachineWork_ACTION_ACTIVATE, retryInDrain, "the swarm to use it again") {
		return
	}
	if v.attempts(jobpb.MachineWork_ACTION_SPREAD).failures < maxSpreadsInDrain {
		v.runJob(s, jobpb.MachineWork_ACTION_SPREAD, retryInDrain, "its share of the instances")
	}
}

// lacksShare reports whether a machine has booted since it last got its share of the work.
func lacksShare(m *machinepb.Machine) bool {
	return m.GetSpreadBootId() != m.GetFacts().GetBootId()
}

// withoutDrain gives its share to a machine that is new, or that has returned without having been drained.
func (v view) withoutDrain() (s steps) {
	if !lacksShare(v.machine) {
		return v.leading()
	}
	// A forced drain of another machine may have dropped this machine's drain.
	s.undrainServer = v.machine.GetSpreadBootId() == "" && v.server.isDrained()
	if v.runner == nil || v.runner.GetSwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_NONE || v.othersBusy {
		return s
	}
	spreading := v.attempts(jobpb.MachineWork_ACTION_SPREAD)
	nothingToMove := !v.hasSwarm || !(v.hasServices || v.paused)
	settled := v.now.Sub(v.runner.GetAttachedAt().AsTime()) >= settleTime
	switch {
	case nothingToMove, spreading.succeeded, spreading.failures >= maxSpreadsInBoot:
		s.spread = true
	case settled || spreading.active != nil:
		v.runJob(&s, jobpb.MachineWork_ACTION_SPREAD, retryLater, "its share of the instances")
	}
	return s
}

// attempts sums up jobs that have the same purpose.
type attempts struct {
	active    *jobpb.Job // queued or running
	succeeded bool
	failures  int        // how many were canceled or have failed
	lastEnded *jobpb.Job // the newest of these
}

func (v view) attempts(action jobpb.MachineWork_Action) (a attempts) {
	for _, job := range v.jobs {
		switch {
		case job.GetSpec().GetMachine().GetAction() != action:
		case !state.JobEnded(job):
			a.active = job
		case job.GetState() == jobpb.State_STATE_SUCCEEDED:
			a.succeeded = true
		default:
			a.failures++
			a.lastEnded = job
		}
	}
	return a
}

// runJob reports whether a job with the action has succeeded. Otherwise it adds to s what brings that about, and the
// line what.
func (v view) runJob(s *steps, action jobpb.MachineWork_Action, firstRetry time.Duration, what string) bool {
	a := v.attempts(action)
	if a.succeeded {
		return true
	}
	if a.lastEnded != nil {
		reason, _, _ := strings.Cut(cmp.Or(a.lastEnded.GetError(), "it was canceled"), "\n")
		s.failure = "job " + a.lastEnded.GetId() + ": " + reason
	}
	switch {
	case a.active != nil:
		s.awaitedJob = a.active.GetId()
		if v.queuedFor != "" {
			what += " (its job is " + v.queuedFor + ")"
		}
	case a.lastEnded == nil || isRetryDue(a.lastEnded, a.failures, firstRetry, v.now):
		m := v.machine
		s.submit = &jobpb.MachineWork{Host: m.GetName(), Action: action, BootId: m.GetFacts().GetBootId()}
	}
	s.waiting = append(s.waiting, what)
	return false
}

// isRetryDue reports whether the pause after the last of some tries is over.
func isRetryDue(last *jobpb.Job, tries int, first time.Duration, now time.Time) bool {
	pause := first << min(tries-1, maxDoublings)
	return now.Sub(last.GetEndedAt().AsTime()) >= pause
}
