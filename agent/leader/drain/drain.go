// Package drain drains and resumes machines, evacuates lost ones, and gives a machine that is new or back its share of
// the work, as a task of the leader. Each round observes the cluster, decides with a pure function, and applies
// commands. Nothing is kept between rounds, so a new leader goes on where the previous leader stopped.
//
// It must not know how commands reach the cluster, nor how a job moves instances or a database its primary.
//
// A drain first waits for the jobs that change data on the machine. Members and proxies of databases stop last, so
// that apps can use them to the end. A drain never gives up, but a forced one stops what is left after 2 minutes.
//
// The drain of an impaired machine waits for none of that. Package agent/leader/health follows one through the code.
//
// A machine has resumed when its server, runner, members and copies have caught up, and it has its share of the
// instances. Primaries and the writers of volumes do not move back.
//
// A machine that is new, or back after a power loss, gets its share, 30 s after its runner has connected. This
// happens once in each boot, and the leader gives up after four failed jobs. Databases that lack a member then get
// one on the machine. They also get one in the place of a member whose machine is given up: see fsm/state.Tx.RebuildAt.
//
// The spare, which agent/leader/health chooses, is made the leader of the swarm as soon as all machines are healthy and
// no job changes instances.
//
// # The reboot of a machine
//
// The example is "waypoint machine reboot b".
//
//  1. rpc/machine.Service.Drain refuses if rpc/diagnosis/check.Blockers finds something that would stop. Otherwise
//     fsm.machineDrain records the drain, and postpones it while fsm/state.Tx.DelayingDrain finds jobs. From here on,
//     the command only watches.
//  2. On the leader, next decides in each round what is left to do. The leader drains the machine's server, and submits
//     jobs in which runner/drain.Run replaces the machine's instances.
//  3. Meanwhile, database/maintenance.Run hands the machine's primaries over to other members.
//  4. When nothing is left, fsm.machineProgress marks the machine as drained. rpc/machine.Service.Watch tells the
//     machine service, and machine.Service.rebootIfDue reboots.
//  5. The machine service reports a new boot, so fsm.noteBoot lets the machine resume. The leader ends the drain when
//     the machine has its work back.
//
// Several machines reboot in a round of agent/leader/patch, which starts one such drain after the other. A machine that
// is lost gets no drain: PlanEvacuations submits a job, in which runner/drain.run.evacuate makes the swarm replace its
// instances.
package drain

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent/leader"
	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/task"
)

// Servers says how the servers are. The service of rpc/cluster implements it.
type Servers interface {
	DrainStatus(context.Context, *clusterpb.DrainStatusRequest) (*clusterpb.DrainStatusResponse, error)
	Members(context.Context, *clusterpb.MembersRequest) (*clusterpb.MembersResponse, error)
}

// Task is the task. Every node has one, and the leader runs it.
type Task struct {
	Store   *state.Store
	Servers Servers
	// AwaitRequests waits for a limited time until no node has requests at an instance that gets no new ones.
	AwaitRequests func(context.Context, *deploymentpb.Instance)
	// Waiting says what a queued job is waiting for.
	Waiting func(*state.Tx, *jobpb.Job) string
	Now     func() time.Time // the cluster's time
	Logger  hclog.Logger
}

const (
	// busyPoll is the time between two rounds while a machine drains or resumes, because servers cannot be watched.
	busyPoll = 250 * time.Millisecond
	// idlePoll is the longest time between two rounds in a cluster with machines.
	idlePoll = 5 * time.Second
	// failurePause is the pause after a round in which a command has failed.
	failurePause = 2 * time.Second
	// shutdownRequests is how long a machine that is already shutting down waits for its instances' requests.
	shutdownRequests = 10 * time.Second
)

// Run works as the leader until ctx ends. Without registered machines it only watches their table.
func (t Task) Run(ctx context.Context, term leader.Term) error {
	loop := leader.Loop{Store: t.Store, Now: t.Now, Logger: t.Logger}
	return task.Run(ctx,
		func(ctx context.Context) error { return t.runRounds(ctx, term) },
		func(ctx context.Context) error { return loop.Run(ctx, term, PlanEvacuations) },
	)
}

func (t Task) runRounds(ctx context.Context, term leader.Term) error {
	for ctx.Err() == nil {
		watch := state.NewWatchSet()
		tx := t.Store.Read().Watch(watch)
		machines := tx.Machines()
		if len(machines) == 0 {
			_ = watch.Wait(ctx) // The loop checks ctx.
			continue
		}
		err := t.Round(ctx, term, tx)
		pause := busyPoll
		if err != nil && ctx.Err() == nil && !errs.Is(err, errs.StaleAttempt) {
			t.Logger.Warn("cannot look after the machines, retrying", "error", err)
			pause = failurePause
		}
		_ = task.Sleep(ctx, pause)
		if !slices.ContainsFunc(machines, isBusy) {
			watch.WaitTimeout(ctx, idlePoll)
		}
	}
	return ctx.Err()
}

// isBusy reports whether the leader has to move the drain of a machine on to its next phase.
func isBusy(m *machinepb.Machine) bool {
	return m.GetDrain() != nil && m.GetDrain().GetPhase() != machinepb.Drain_PHASE_DRAINED
}

// Round takes the steps that are due for all machines.
func (t Task) Round(ctx context.Context, term leader.Term, tx *state.Tx) error {
	var failures []error
	var inUse []string // the IDs of the jobs that are still wanted
	for _, m := range tx.Machines() {
		v, err := t.observe(ctx, tx, m)
		if err != nil {
			return err
		}
		s := next(v)
		inUse = append(inUse, s.awaitedJob)
		failures = append(failures, t.take(ctx, term, tx, v, s))
	}
	for _, job := range tx.MachineJobs() {
		if !state.JobEnded(job) && !job.GetCancelRequested() && !slices.Contains(inUse, job.GetId()) {
			cancel := &commandpb.Command_JobCancel{JobCancel: &commandpb.JobCancel{Id: job.GetId()}}
			failures = append(failures, apply(ctx, term, cancel))
		}
	}
	for _, spec := range dueRepairs(tx, t.Now()) {
		failures = append(failures, submit(ctx, term, spec))
	}
	return errors.Join(failures...)
}

// take takes the steps for one machine.
func (t Task) take(ctx context.Context, term leader.Term, tx *state.Tx, v view, s steps) error {
	m := v.machine
	if s.resume {
		t.Logger.Warn("a machine has announced a shutdown, but is still up: resuming it", "machine", m.GetName())
		resume := &commandpb.MachineResume{Name: m.GetName()}
		return apply(ctx, term, &commandpb.Command_MachineResume{MachineResume: resume})
	}
	var serverErr error
	if s.drainServer || s.undrainServer {
		drain := &commandpb.NodeDrain{Id: v.server.node.GetId(), Cancel: s.undrainServer}
		serverErr = apply(ctx, term, &commandpb.Command_NodeDrain{NodeDrain: drain})
	}
	if serverErr != nil {
		s.failure = serverErr.Error()
	}
	if err := t.report(ctx, term, m, s); err != nil || s.submit == nil {
		return errors.Join(serverErr, err)
	}
	if s.submit.GetAction() == jobpb.MachineWork_ACTION_DRAIN {
		t.awaitRequests(ctx, tx, m)
		if !sameDrain(t.Store.Read().Machine(m.GetName()).GetDrain(), m.GetDrain()) {
			return serverErr // The machine was resumed in the meantime.
		}
	}
	spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_MACHINE, Machine: s.submit}
	if s.submit.GetAction() == jobpb.MachineWork_ACTION_LEAD {
		spec.Target = &jobpb.Target{Host: m.GetName()} // Each other manager may be demoted on the way.
	}
	return errors.Join(serverErr, submit(ctx, term, spec))
}

func sameDrain(a, b *machinepb.Drain) bool {
	return a.GetId() == b.GetId() && a.GetPhase() == b.GetPhase()
}

// report records the progress with a machine, if there is any.
func (t Task) report(ctx context.Context, term leader.Term, m *machinepb.Machine, s steps) error {
	drain := m.GetDrain()
	progress := &commandpb.MachineProgress{
		Name:    m.GetName(),
		DrainId: drain.GetId(),
		Phase:   drain.GetPhase(),
		Waiting: s.waiting[:min(len(s.waiting), maxWaiting)],
		Error:   s.failure,
		Done:    s.done,
	}
	if s.spread {
		progress.SpreadBootId = m.GetFacts().GetBootId()
	}
	unchanged := slices.Equal(progress.GetWaiting(), drain.GetWaiting()) && s.failure == drain.GetError()
	if !s.done && !s.spread && (drain == nil || unchanged) {
		return nil
	}
	err := apply(ctx, term, &commandpb.Command_MachineProgress{MachineProgress: progress})
	if err == nil && s.done {
		t.Logger.Info("a machine has finished a phase of its drain", "machine", m.GetName(), "phase", drain.GetPhase())
	}
	return err
}

// awaitRequests waits until the instances on a machine that have replacements have answered their last requests.
func (t Task) awaitRequests(ctx context.Context, tx *state.Tx, m *machinepb.Machine) {
	if m.GetDrain().GetReason() == machinepb.Drain_REASON_SHUTDOWN {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, shutdownRequests)
		defer cancel()
	}
	var waiting task.WaitGroup
	for _, instance := range tx.Instances(nil, "", false) {
		if instance.GetMachine() == m.GetName() && tx.Replaced(instance) {
			waiting.Go(func() { t.AwaitRequests(ctx, instance) })
		}
	}
	waiting.Wait()
}

func submit(ctx context.Context, term leader.Term, spec *jobpb.Spec) error {
	return apply(ctx, term, &commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{Id: ids.New(), Spec: spec}})
}

func apply(ctx context.Context, term leader.Term, kind commandpb.Kind) error {
	_, err := term.Apply(ctx, &commandpb.Command{Kind: kind})
	return err
}
