package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/agent/leader"
	"waypoint/agent/leader/backups"
	"waypoint/agent/leader/copies"
	"waypoint/agent/leader/drain"
	"waypoint/agent/leader/health"
	"waypoint/agent/leader/jobs"
	"waypoint/agent/leader/patch"
	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
	"waypoint/fsm/state"
)

// leaderTerm is the term of one leader, with the real tasks.
type leaderTerm struct {
	machine *machine
	number  uint64
	jobs    *jobs.Jobs
	tasks   []*process
}

// leaderTask is the leader.Term of one task. Anything can happen between a plan and each of its commands.
type leaderTask struct {
	*process
	term *leaderTerm
}

// electLeader gives the cluster a leader if it has a quorum, and takes the leadership from a drained server.
func electLeader(w *world) {
	up := slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return !m.isInContact() })
	hasQuorum := len(up) > len(w.machines)/2
	isDrained := func(m *machine) bool { return w.tx.Node(m.name).GetDrainedAt() != nil }
	if w.leader != nil && (!hasQuorum || !w.leader.machine.isInContact() || isDrained(w.leader.machine)) {
		endTerm(w)
	}
	if w.leader != nil || !hasQuorum {
		return
	}
	w.term++
	term := &leaderTerm{machine: pick(w, slices.DeleteFunc(up, isDrained)...), number: w.term}
	term.jobs = jobs.New(jobs.Config{Store: w.store})
	term.jobs.BeginTerm()
	w.leader = term
	w.happen("%s leads in term %d", term.machine.name, term.number)
	start := func(name string, run func(leaderTask)) {
		term.tasks = append(term.tasks, spawn(w, "leader/"+name, func(p *process) { run(leaderTask{p, term}) }))
	}
	start("jobs", func(t leaderTask) { t.follow(time.Second, t.planJobs) })
	start("copies", func(t leaderTask) { t.follow(5*time.Second, copies.Plan) })
	start("backups", func(t leaderTask) { t.follow(15*time.Second, backups.Plan) })
	start("manifests", func(t leaderTask) { t.follow(time.Minute, t.planManifest) })
	start("journal", leaderTask.keepJournals)
	start("contact", leaderTask.watchMachines)
	start("drain", leaderTask.drainMachines)
	start("evacuations", func(t leaderTask) { t.follow(5*time.Second, drain.PlanEvacuations) })
	start("patch", leaderTask.patchMachines)
}

// endTerm stops the leader's tasks. The commands that they were about to send arrive in a later term.
func endTerm(w *world) {
	for _, p := range w.leader.tasks {
		p.stop()
	}
	w.leader = nil
}

// Apply implements leader.Term.
func (t leaderTask) Apply(_ context.Context, command *commandpb.Command) (*commandpb.Result, error) {
	command.Term = t.term.number
	if t.chance(0.3) {
		pauseBefore(t.process, command)
	}
	result := t.apply(t.name, command)
	return result, errorOf(result)
}

// follow is leader.Loop.Run. The task notices a change of the state, or a deadline, up to delay late.
func (t leaderTask) follow(delay time.Duration, plan leader.Plan) {
	const refusedPause = 10 * time.Second
	for {
		seen := t.index
		due, wait := plan(t.tx, time.Now())
		refused := 0
		for _, kind := range due {
			if _, err := t.Apply(t.ctx, &commandpb.Command{Kind: kind}); err != nil {
				refused++
			}
		}
		switch {
		case len(due) == 0:
			t.awaitChange(seen, delay, wait)
		case refused == len(due):
			t.sleep(refusedPause)
		default:
			t.pause()
		}
	}
}

func (t leaderTask) awaitChange(seen uint64, delay, limit time.Duration) {
	notBefore := time.Now().Add(t.upTo(delay + 1))
	t.pause()
	limit = min(max(limit, time.Until(notBefore)), 24*time.Hour)
	t.waitUntil(limit, func() bool { return t.index != seen && !time.Now().Before(notBefore) })
}

func (t leaderTask) planJobs(tx *state.Tx, _ time.Time) (due []commandpb.Kind, _ time.Duration) {
	expired, selected, wait := t.term.jobs.Plan(tx, nil)
	for _, end := range expired {
		due = append(due, &commandpb.Command_JobExpire{JobExpire: end})
	}
	for _, a := range selected {
		due = append(due, &commandpb.Command_JobAssign{JobAssign: &commandpb.JobAssign{Id: a.Job.GetId(), RunnerId: a.RunnerID}})
	}
	return due, wait
}

// planManifest stands in for the task that writes the manifest to the bucket.
func (t leaderTask) planManifest(tx *state.Tx, now time.Time) ([]commandpb.Kind, time.Duration) {
	report := &commandpb.ManifestReport{Folder: tx.Bucket().GetFolder(), TakenAt: timestamppb.New(now)}
	report.CheckpointIds = state.ManifestCheckpoints(tx)
	t.storage.manifests[fmt.Sprint(report.GetCheckpointIds())] = t.tx
	if slices.Equal(report.GetCheckpointIds(), tx.Bucket().GetManifestCheckpoints()) {
		return nil, time.Hour
	}
	return []commandpb.Kind{&commandpb.Command_ManifestReport{ManifestReport: report}}, 0
}

func (t leaderTask) watchMachines() {
	watcher := health.Task{
		Store:   t.store,
		Server:  t.term.machine.name,
		Silence: func(node string) time.Duration { return silenceAt(t.term.machine, t.machine(node)) },
		Observe: func(_ context.Context, m *machinepb.Machine, _ bool) (*linkpb.Observation, bool) {
			return observe(t.term.machine, t.machine(m.GetName()))
		},
		HandOver: func() error { return errors.New("no other server wants to lead") },
		Now:      time.Now,
		Logger:   hclog.NewNullLogger(),
	}
	isInDoubt := func(m *machine) bool {
		row := m.row()
		isUnhealthy := row.GetDownSince() != nil || row.GetImpairment() != nil || row.GetDrain().IsAutomatic()
		return !m.isInContact() || m.partialFault() != nil || isUnhealthy
	}
	hasWork := func() bool { return slices.ContainsFunc(t.machines, isInDoubt) }
	for {
		t.waitUntil(patience, hasWork)
		for known := (health.Signs{}); hasWork(); t.sleep(time.Second) {
			watcher.Check(t.ctx, t, known)
		}
	}
}

func (t leaderTask) drainMachines() {
	drainer := drain.Task{Store: t.store, Servers: t, Waiting: jobs.Waiting, Now: time.Now, Logger: hclog.NewNullLogger()}
	needsLeader := func(m *machine) bool {
		row := m.row()
		return row.GetDrain() != nil || row.GetSpreadBootId() != row.GetFacts().GetBootId()
	}
	isAboutMachine := func(job *jobpb.Job) bool { return job.GetSpec().AboutMachine() }
	hasWork := func() bool {
		return slices.ContainsFunc(t.machines, needsLeader) || slices.ContainsFunc(activeJobs(t.world), isAboutMachine)
	}
	for {
		_ = drainer.Round(t.ctx, t, t.tx) // The trace has the refusals, and the next round tries again.
		t.sleep(t.upTo(3 * time.Second))
		t.waitUntil(patience, hasWork)
	}
}

// DrainStatus implements drain.Servers.
func (t leaderTask) DrainStatus(_ context.Context, req *clusterpb.DrainStatusRequest) (*clusterpb.DrainStatusResponse, error) {
	m := t.machine(req.GetNode())
	voters := uint32(len(t.machines))
	status := &clusterpb.DrainStatusResponse{Stopped: !m.isOn, Leader: m == t.term.machine, Voters: voters, Needed: voters/2 + 1}
	for _, other := range t.machines {
		if other != m && other.isInContact() {
			status.Ready++
		}
	}
	return status, nil
}

// Members implements drain.Servers.
func (t leaderTask) Members(context.Context, *clusterpb.MembersRequest) (*clusterpb.MembersResponse, error) {
	answer := &clusterpb.MembersResponse{}
	for _, m := range t.machines {
		if m.isInContact() {
			answer.Members = append(answer.Members, &clusterpb.Member{Node: m.node(), AppliedIndex: t.index})
		}
	}
	return answer, nil
}

func (t leaderTask) patchMachines() {
	patcher := patch.Task{Loop: leader.Loop{Store: t.store}, List: t.listMachines, Trial: t.tryMachine}
	patcher.FindEphemeralData = findNoEphemeralData
	t.follow(5*time.Second, patcher.Plan(t.ctx))
}

// findNoEphemeralData answers for the simulated app, which writes only to its volumes and its database.
func findNoEphemeralData(context.Context, *deploymentpb.FindEphemeralDataRequest) (*deploymentpb.FindEphemeralDataResponse, error) {
	return &deploymentpb.FindEphemeralDataResponse{}, nil
}

// listMachines answers with a check that finds nothing.
func (t leaderTask) listMachines(context.Context, *machinepb.ListRequest) (*machinepb.ListResponse, error) {
	answer := &machinepb.ListResponse{Check: &machinepb.CheckResponse{Survives: true}}
	for _, m := range t.machines {
		answer.Check.Machines = append(answer.Check.Machines, &machinepb.Check{Machine: m.name})
		status := &machinepb.Status{Machine: m.row(), Registered: true, Up: m.isInContact()}
		if m == t.term.machine {
			status.Roles = []string{"leader"}
		}
		answer.Machines = append(answer.Machines, status)
	}
	return answer, nil
}

func (t leaderTask) tryMachine(_ context.Context, name string) error {
	if !t.machine(name).isOn {
		return errors.New("the machine is off")
	}
	return nil
}
