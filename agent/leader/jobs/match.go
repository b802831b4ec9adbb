package jobs

import (
	"cmp"
	"iter"
	"slices"

	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
	"waypoint/fsm/state"
)

func inState(s jobpb.State) state.JobFilter { return state.JobFilter{States: []jobpb.State{s}} }

// capacity is how many free slots the attached runners have.
type capacity struct {
	tx      *state.Tx
	runners []*runnerpb.Runner // all attached runners, also those without free slots
	free    map[pool]int       // the number of free slots
	total   int                // the number of free slots that queued jobs could take
	silent  map[string]bool    // the IDs of the runners that have not started their last job

	expectsParts bool // a running job forks or destroys a workspace
}

// pool is the slots of one kind that a runner has.
type pool struct {
	runnerID string
	kind     state.SlotPool
}

func poolOf(tx *state.Tx, runnerID string, job *jobpb.Job) pool {
	return pool{runnerID, state.SlotPoolOf(tx, job.GetSpec())}
}

// freeSlots subtracts from the runners' slots the jobs that run and the jobs that are being assigned.
func freeSlots(tx *state.Tx, running []*jobpb.Job, assigning map[string]Assignment) capacity {
	busy := make(map[pool]int)
	for _, job := range running {
		if assigning[job.GetId()].Job == nil {
			busy[poolOf(tx, job.GetRunnerId(), job)]++
		}
	}
	for _, a := range assigning {
		busy[poolOf(tx, a.RunnerID, a.Job)]++
	}
	c := capacity{tx: tx, free: make(map[pool]int)}
	kinds := []state.SlotPool{state.OrdinarySlot, state.TransferSlot}
	expectsTransfers := hasData(tx) // Otherwise a long queue is not read to its end for them.
	c.expectsParts = slices.ContainsFunc(running, func(job *jobpb.Job) bool { return job.GetSpec().MayHaveParts() })
	for _, runner := range tx.Runners() {
		if runner.GetState() != runnerpb.State_STATE_ATTACHED {
			continue
		}
		c.runners = append(c.runners, runner)
		for _, kind := range kinds {
			own := pool{runner.GetId(), kind}
			c.free[own] = max(kind.Size(runner)-busy[own], 0)
			if kind == state.OrdinarySlot || expectsTransfers {
				c.total += c.free[own]
			}
		}
	}
	return c
}

// assign selects runners for queued jobs: the oldest job first, each to the runner
// with the most free slots. It stops when there is no free slot left. Jobs that
// exclude each other run in the order in which they were queued, except that no job
// waits for an older job that has no free runner. The jobs of previews go last.
func assign(
	queued iter.Seq[*jobpb.Job], c capacity, ops operations, assigning map[string]Assignment,
) (selected []Assignment) {
	if c.total == 0 {
		return nil
	}
	for job := range previewsLast(c.tx, queued) {
		if assigning[job.GetId()].Job != nil || !job.GetSpec().NeedsSlot() || c.tx.AwaitedJob(job.GetSpec()) != nil {
			continue
		}
		runner := c.best(job)
		if runner == "" || !ops.add(job.GetSpec()) {
			continue
		}
		selected = append(selected, Assignment{job, runner})
		c.free[poolOf(c.tx, runner, job)]--
		c.total--
		if c.total == 0 {
			break
		}
	}
	return selected
}

// assignWithoutSlots selects runners for the queued jobs that need no free slot. A runner is passed over if its
// machine or its server's is out, although it is still attached.
func assignWithoutSlots(c capacity, assigning map[string]Assignment) (selected []Assignment) {
	if !c.expectsParts && !hasData(c.tx) && !c.tx.Evacuates() { // This spares a look at a long queue.
		return nil
	}
	for job := range c.tx.QueuedJobs() {
		if job.GetSpec().NeedsSlot() || assigning[job.GetId()].Job != nil || isBlocked(c.tx, job) {
			continue
		}
		able := slices.DeleteFunc(slices.Clone(c.runners), func(r *runnerpb.Runner) bool {
			return !mayTake(r, job) || isCutOff(c.tx, r) || c.tx.AwaitsOfflineRules(r, job.GetSpec())
		})
		isWilling := func(r *runnerpb.Runner) bool {
			return !c.silent[r.GetId()] && c.tx.MachineStatus(r.GetHost()).Schedulable
		}
		if len(able) > 0 {
			first := max(slices.IndexFunc(able, isWilling), 0)
			selected = append(selected, Assignment{job, able[first].GetId()})
		}
	}
	return selected
}

// hasData reports whether the cluster has a volume, a database or a bucket.
func hasData(tx *state.Tx) bool {
	hasVolumes := func(p *projectpb.Project) bool { return len(p.GetVolumes()) > 0 }
	return tx.HasCopies() || tx.Bucket() != nil || slices.ContainsFunc(tx.Projects(), hasVolumes) || len(tx.Databases(nil)) > 0
}

// isBlocked reports whether a job must wait for one that runs.
func isBlocked(tx *state.Tx, job *jobpb.Job) bool {
	for range tx.Blocking(job.GetSpec()) {
		return true
	}
	return false
}

// isCutOff reports whether the machine of a runner, or that of its home node, is down or drained for a fault.
func isCutOff(tx *state.Tx, runner *runnerpb.Runner) bool {
	home := tx.Node(runner.GetNodeId())
	return slices.ContainsFunc(tx.Machines(), func(m *machinepb.Machine) bool {
		isConcerned := m.GetName() == runner.GetHost() || (home != nil && m.GetServer() == home.GetName())
		return isConcerned && tx.MachineStatus(m.GetName()).HasFailed()
	})
}

// best returns the ID of the runner with the most free slots that may take the job, or
// "" if there is no such runner. A doubtful runner is the last resort.
func (c capacity) best(job *jobpb.Job) (best string) {
	free := func(runnerID string) int { return c.free[poolOf(c.tx, runnerID, job)] }
	if !slices.ContainsFunc(c.runners, func(r *runnerpb.Runner) bool { return free(r.GetId()) > 0 }) {
		return ""
	}
	for _, runner := range c.candidates(job) {
		id := runner.GetId()
		if free(id) <= reservedSlots(c.tx, runner, job) {
			continue
		}
		better := free(id) > free(best)
		if best != "" && c.isDoubtful(id) != c.isDoubtful(best) {
			better = !c.isDoubtful(id)
		}
		allowed := mayTake(runner, job) || c.tx.RestoresHere(runner, job)
		if better && allowed && c.confines(runner, job) && !heldByDrain(c.tx, runner, job, c.runners) {
			best = id
		}
	}
	return best
}

// isDoubtful reports whether a job would probably fail on a runner. An impaired machine may be drained only later, or never,
// and the runner of a lost one stays attached for a while.
func (c capacity) isDoubtful(runnerID string) bool {
	return c.silent[runnerID] || !c.tx.MachineStatus(c.tx.Runner(runnerID).GetHost()).IsHealthy()
}

// confines reports whether a runner can confine a job as far as the job needs that.
func (c capacity) confines(runner *runnerpb.Runner, job *jobpb.Job) bool {
	return c.tx.Confines(runner, job.GetSpec()) && c.tx.Enforces(runner, job) &&
		!c.tx.AwaitsOfflineRules(runner, job.GetSpec())
}

// candidates returns the runners among which best chooses. In a swarm, a job that replaces plain containers goes to
// their machine, because no other runner can stop them or has their volumes. While that machine cannot take the job,
// any runner may.
func (c capacity) candidates(job *jobpb.Job) []*runnerpb.Runner {
	spec := job.GetSpec()
	if home := c.besideData(job); len(home) > 0 {
		return home
	}
	switch spec.GetOperation() {
	case jobpb.Operation_OPERATION_UP, jobpb.Operation_OPERATION_DEPLOY, jobpb.Operation_OPERATION_RELEASE:
	default:
		return c.runners
	}
	able := slices.DeleteFunc(slices.Clone(c.runners), func(r *runnerpb.Runner) bool {
		isManager := r.GetSwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_MANAGER
		return !isManager || !mayTake(r, job) || c.silent[r.GetId()] || !c.tx.MachineStatus(r.GetHost()).Schedulable
	})
	if len(able) < 2 {
		return c.runners
	}
	for _, d := range c.tx.ServingInProject(spec.GetProject()) {
		app := d.GetApp()
		isInJob := app.GetWorkspace() == spec.GetWorkspace() && (spec.GetApp() == "" || spec.GetApp() == app.GetApp())
		at := slices.IndexFunc(able, func(r *runnerpb.Runner) bool { return r.GetHost() == d.GetHost() })
		if isInJob && d.GetPlugin() == "docker" && at >= 0 {
			return able[at : at+1]
		}
	}
	return c.runners
}

// besideData returns the runners that may take a job on the host to which the data of a fork, or of its source, is
// bound. Without a swarm, no other runner reaches that data.
func (c capacity) besideData(job *jobpb.Job) []*runnerpb.Runner {
	spec := job.GetSpec()
	project, workspace := spec.GetProject(), spec.GetWorkspace()
	from := cmp.Or(spec.GetFork().GetFrom(), c.tx.Fork(project, workspace).GetFrom())
	if spec.OnlyRehearses() { // Its steps run on its runner.
		from = workspace
	}
	if from == "" && !c.tx.IsDisposable(project, workspace) {
		return nil
	}
	host := c.tx.WorkspaceHost(project, workspace)
	for _, v := range c.tx.Project(project).GetVolumes() {
		if v.GetWorkspace() == workspace && !v.GetHasCopies() {
			host = cmp.Or(host, v.Agent())
		}
	}
	if host == "" && from != "" {
		host = c.tx.WorkspaceHost(project, from)
	}
	return slices.DeleteFunc(slices.Clone(c.runners), func(r *runnerpb.Runner) bool {
		return r.GetHost() != host || !mayTake(r, job) || c.silent[r.GetId()] || !c.tx.MachineStatus(host).Schedulable
	})
}

// mayTake reports whether the job's target allows the runner. A local runner
// takes only jobs that name it.
func mayTake(runner *runnerpb.Runner, job *jobpb.Job) bool {
	target := job.GetSpec().GetTarget()
	named := target.GetRunnerId() == runner.GetId()
	needsName := target.GetRunnerId() != "" || runner.GetLocal()
	if needsName && !named {
		return false
	}
	return onHost(runner, target) &&
		hasLabels(runner, target) &&
		inSwarm(runner, job.GetSpec()) &&
		state.Understands(runner, job.GetSpec())
}

// heldByDrain reports whether a runner must not take a job because its machine is drained. The runner still takes the
// jobs that name it, and a job about a machine that none of the other attached runners could take.
func heldByDrain(tx *state.Tx, runner *runnerpb.Runner, job *jobpb.Job, attached []*runnerpb.Runner) bool {
	if job.GetSpec().GetTarget().GetRunnerId() != "" || tx.MachineStatus(runner.GetHost()).Schedulable {
		return false
	}
	couldTakeIt := func(other *runnerpb.Runner) bool {
		return other.GetHost() != runner.GetHost() && mayTake(other, job)
	}
	return !job.GetSpec().AboutMachine() || slices.ContainsFunc(attached, couldTakeIt)
}

// inSwarm reports whether the runner's role in the swarm allows it to take a job. A runner whose Docker engine
// would have to create services but is no manager takes only jobs whose target names a runner or a host.
func inSwarm(runner *runnerpb.Runner, spec *jobpb.Spec) bool {
	if spec.AboutMachine() || spec.PlacesVolumes() || spec.Evacuates() {
		return runner.GetSwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_MANAGER
	}
	target := spec.GetTarget()
	switch runner.GetSwarmRole() {
	case runnerpb.SwarmRole_SWARM_ROLE_NONE, runnerpb.SwarmRole_SWARM_ROLE_WORKER:
		return target.GetRunnerId() != "" || target.GetHost() != ""
	}
	return true
}

func onHost(runner *runnerpb.Runner, target *jobpb.Target) bool {
	return target.GetHost() == "" || target.GetHost() == runner.GetHost()
}

func hasLabels(runner *runnerpb.Runner, target *jobpb.Target) bool {
	for name, value := range target.GetLabels() {
		if have, ok := runner.GetLabels()[name]; !ok || have != value {
			return false
		}
	}
	return true
}
