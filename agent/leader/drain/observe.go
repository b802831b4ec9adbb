package drain

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/database/members"
	"waypoint/fsm/state"
)

// maxLag is how many log entries a server may lack and still count as caught up.
const maxLag = 64

// view is all that the next steps for a machine depend on.
type view struct {
	now     time.Time
	machine *machinepb.Machine
	server  server
	runner  *runnerpb.Runner // nil unless it is attached

	hasSwarm    bool // the cluster has a swarm, to which the machine should belong
	hasServices bool // something is deployed in the swarm; set only for a machine that lacks its share
	alone       bool // the cluster has no other machine
	othersBusy  bool // another machine drains or resumes
	forFault    bool // the machine is impaired, or was when the leader drained it
	paused      bool // the last job about the machine has kept new tasks off it

	calm calm // set for a machine without a drain

	// jobs are the jobs about the machine in the current phase of its drain, or else in its boot, oldest first.
	jobs      []*jobpb.Job
	queuedFor string // what the newest of these jobs waits for, if it is queued

	work      []string // the jobs that run on the machine, or that change data there
	runs      []string // the scheduled commands that run on it
	databases []string // what its members of databases must still do in the current phase
	volumes   []string // what its volumes with copies must still do in the current phase
	apps      []string // the apps that its round has moved, and that are not ready elsewhere yet
	rejoining []string // its members that should not be stopped just now
}

// server is what the leader knows of a machine's server.
type server struct {
	node     *clusterpb.Node                // nil if the machine has no server, or has the only one
	status   *clusterpb.DrainStatusResponse // set while the machine is draining
	caughtUp bool                           // set while the machine is resuming
}

// observe gathers what the current phase of a machine depends on.
func (t Task) observe(ctx context.Context, tx *state.Tx, m *machinepb.Machine) (view, error) {
	name := m.GetName()
	isOtherBusy := func(other *machinepb.Machine) bool { return other.GetName() != name && isBusy(other) }
	v := view{
		now:        t.Now(),
		machine:    m,
		runner:     tx.MachineRunner(name),
		alone:      tx.HasOneMachine(),
		forFault:   tx.MachineStatus(name).DrainedForFault || m.GetDrain().IsAutomatic(),
		othersBusy: slices.ContainsFunc(tx.Machines(), isOtherBusy),
	}
	leavesEngineAlone := v.runner != nil && v.runner.GetSwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED
	v.hasSwarm = tx.Secret(state.SwarmSecret) != nil && !leavesEngineAlone
	if len(tx.Nodes()) > 1 {
		v.server.node = tx.NodeByName(m.GetServer())
	}
	v.jobs, v.paused = jobsAbout(tx, m)
	if len(v.jobs) > 0 {
		v.queuedFor = t.Waiting(tx, v.jobs[len(v.jobs)-1])
	}
	keepsContainers := m.GetDrain().GetReason() == machinepb.Drain_REASON_UPGRADE
	var err error
	switch m.GetDrain().GetPhase() {
	case machinepb.Drain_PHASE_DRAINING:
		if v.forFault {
			v.volumes = leavingVolumes(tx, name)
			break // A question to its server might get no answer.
		}
		v.work = awaitedJobs(tx, m)
		if m.GetDrain().GetPostponed() {
			break
		}
		if !keepsContainers {
			v.runs = runningCommands(tx, name)
			v.databases = members.Leaving(tx, name, v.now)
			v.volumes = leavingVolumes(tx, name)
			v.apps = movedApps(tx, m, v.now)
			v.rejoining = members.Rejoining(tx, name, v.now)
		}
		if node := v.server.node; node != nil {
			v.server.status, err = t.Servers.DrainStatus(ctx, &clusterpb.DrainStatusRequest{Node: node.GetId()})
		}
	case machinepb.Drain_PHASE_RESUMING:
		if !keepsContainers {
			v.databases = members.Returning(tx, name, v.now)
		}
		v.volumes = returningVolumes(tx, name)
		v.server.caughtUp, err = t.isCaughtUp(ctx, tx, v.server.node)
	case machinepb.Drain_PHASE_UNSPECIFIED:
		v.hasServices = lacksShare(m) && len(tx.Deployments(nil, false, 1)) > 0
		v.calm = calmOf(tx)
	}
	return v, err
}

// movedApps describes the apps that the drain of a round waits for, so that the round can still move them back.
func movedApps(tx *state.Tx, m *machinepb.Machine, now time.Time) (lines []string) {
	round, drain := tx.PatchRound(), m.GetDrain()
	if round.GetStage() != machinepb.PatchRound_STAGE_DRAINING || round.GetDrainId() != drain.GetId() || drain.GetForce() {
		return nil
	}
	for _, app := range tx.UnreadyApps(round.GetApps(), m.GetName(), now) {
		lines = append(lines, fmt.Sprintf("app %s/%s to be ready on another machine", app.GetProject(), app.GetApp()))
	}
	return lines
}

// jobsAbout returns the jobs for view.jobs, and the value of view.paused.
func jobsAbout(tx *state.Tx, m *machinepb.Machine) (jobs []*jobpb.Job, paused bool) {
	since := cmp.Or(m.GetDrain().GetPhaseAt(), m.GetCreatedAt()).AsTime()
	for _, job := range tx.MachineJobs() {
		work := job.GetSpec().GetMachine()
		if work.GetHost() != m.GetName() {
			continue
		}
		switch work.GetAction() {
		case jobpb.MachineWork_ACTION_PREPARE, jobpb.MachineWork_ACTION_DRAIN:
			paused = true
			if m.GetDrain() == nil {
				jobs = nil // The drain was dropped, and what was done for the machine before it no longer counts.
				continue
			}
		case jobpb.MachineWork_ACTION_LEAD: // It leaves the node as it is.
		default:
			paused = paused && job.GetState() != jobpb.State_STATE_SUCCEEDED
		}
		if work.GetBootId() == m.GetFacts().GetBootId() && !job.GetCreatedAt().AsTime().Before(since) {
			jobs = append(jobs, job)
		}
	}
	return jobs, paused
}

// awaitedJobs describes the jobs that a drain waits for. Once it has begun, these are the jobs that the machine's runners
// work on, and no queued ones, since the machine no longer takes any.
func awaitedJobs(tx *state.Tx, m *machinepb.Machine) (lines []string) {
	jobs := tx.DelayingDrain(m.GetName())
	if !m.GetDrain().GetPostponed() {
		running := tx.Jobs(state.JobFilter{States: []jobpb.State{jobpb.State_STATE_RUNNING}})
		jobs = slices.DeleteFunc(running, func(job *jobpb.Job) bool {
			runsThere := tx.Runner(job.GetRunnerId()).GetHost() == m.GetName() && !job.GetSpec().AboutMachine()
			return !runsThere && !slices.Contains(jobs, job)
		})
	}
	for _, job := range jobs {
		lines = append(lines, fmt.Sprintf("job %s (%s)", job.GetId(), job.GetSpec().Label()))
	}
	return lines
}

// runningCommands describes the scheduled commands that run on a machine.
func runningCommands(tx *state.Tx, host string) (lines []string) {
	for _, run := range tx.RunningRuns(nil) {
		if tx.MachineOfRun(run) == host {
			app := run.GetApp().GetProject() + "/" + run.GetApp().GetApp()
			lines = append(lines, fmt.Sprintf("the scheduled command %s of %s", run.GetName(), app))
		}
	}
	return lines
}

// isCaughtUp reports whether a server responds, and has nearly all of the state in tx. A nil server has caught up.
func (t Task) isCaughtUp(ctx context.Context, tx *state.Tx, node *clusterpb.Node) (bool, error) {
	if node == nil {
		return true, nil
	}
	answer, err := t.Servers.Members(ctx, &clusterpb.MembersRequest{Status: true})
	caughtUp := func(m *clusterpb.Member) bool {
		responds := m.GetNode().GetId() == node.GetId() && m.GetAppliedIndex() > 0
		return responds && m.GetAppliedIndex()+maxLag >= tx.Meta().Index
	}
	return slices.ContainsFunc(answer.GetMembers(), caughtUp), err
}
