package schedules

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/commandpb"
	"waypoint/api/execpb"
	"waypoint/api/schedulepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/task"
	"waypoint/rpc/session/exec"
)

const (
	// lookEvery is how often a node looks at runs. Without a quorum, the state does not show that an instance has come.
	lookEvery  = 250 * time.Millisecond
	retryPause = time.Second
	// claimAge is how old a claim may be when the command starts. Its answer can wait long for a quorum.
	claimAge = 30 * time.Second
)

// Node runs the commands in the instances that are attached to one node.
type Node struct {
	ID    string
	Store *state.Store
	// Apply applies a command to the cluster's state.
	Apply func(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error)
	// Attached reports whether an instance is attached here, also if the state does not say so yet.
	Attached func(instanceID string) bool
	// Carry is exec.Commands.Carry.
	Carry  func(ctx context.Context, open *execpb.Open, client exec.Client) (reached bool, err error)
	Now    func() time.Time // the cluster's time
	Logger hclog.Logger
}

// Run works until ctx ends. Commands go on after that, for the next homes of their instances.
func (n Node) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	var busy sync.Map // by the ID of the run
	for ctx.Err() == nil {
		changes, tx := state.NewWatchSet(), n.Store.Read()
		runs := tx.Watch(changes).ActiveRuns(nil, "")
		for _, run := range runs {
			if _, taken := busy.Load(run.GetId()); taken {
				continue
			}
			instance := instanceOf(tx, run)
			if !n.Attached(instance) {
				continue
			}
			busy.Store(run.GetId(), true)
			running.Go(func() {
				defer busy.Delete(run.GetId())
				if err := task.Protect(func() error { return n.work(ctx, run, instance) }); err != nil && ctx.Err() == nil {
					n.Logger.Debug("cannot work on a run", "run", run.GetId(), "error", err)
				}
				_ = task.Sleep(ctx, retryPause)
			})
		}
		if len(runs) == 0 {
			_ = changes.Wait(ctx)
		} else {
			_ = task.Sleep(ctx, lookEvery)
		}
	}
	return nil
}

// instanceOf returns the ID of the instance that a run is in or should start in, or "".
func instanceOf(tx *state.Tx, run *schedulepb.Run) string {
	if run.GetState() == schedulepb.State_STATE_PENDING {
		if list, _ := tx.RunInstances(run); len(list) > 0 {
			return list[0].GetId()
		}
	}
	return run.GetInstanceId()
}

// work starts a run, or takes it over. It returns when the run has ended or its instance has left.
func (n Node) work(ctx context.Context, run *schedulepb.Run, instance string) error {
	if run.GetState() == schedulepb.State_STATE_RUNNING {
		return newExecution(n, run).follow(ctx, false)
	}
	claim := &commandpb.ScheduleClaim{Id: run.GetId(), InstanceId: instance, SessionId: ids.New()}
	if err := n.insist(ctx, &commandpb.Command_ScheduleClaim{ScheduleClaim: claim}); err != nil {
		return err
	}
	run = n.Store.Read().ScheduleRun(run.GetId())
	if run.GetState() != schedulepb.State_STATE_RUNNING || run.GetExecution().GetSessionId() != claim.GetSessionId() ||
		n.Now().Sub(run.GetStartedAt().AsTime()) > claimAge {
		return n.insist(ctx, &commandpb.Command_ScheduleReport{ScheduleReport: &commandpb.ScheduleReport{
			Id: claim.GetId(), SessionId: claim.GetSessionId(), State: schedulepb.State_STATE_PENDING,
		}})
	}
	return newExecution(n, run).follow(ctx, true)
}

// insist applies a command until it is applied or refused. It must be one that can be repeated.
func (n Node) insist(ctx context.Context, kind commandpb.Kind) error {
	for {
		err := n.apply(ctx, kind)
		unanswered := errs.Is(err, errs.Unavailable) || errs.Is(err, errs.OutcomeUnknown) || errs.Is(err, errs.Deadline)
		if !unanswered || task.Sleep(ctx, retryPause) != nil {
			return err
		}
	}
}

// apply returns when this node has applied the command.
func (n Node) apply(ctx context.Context, kind commandpb.Kind) error {
	result, err := n.Apply(ctx, &commandpb.Command{RequestId: ids.At(n.Now()), TokenId: commandpb.NodeTokenID(n.ID), Kind: kind})
	if err != nil {
		return err
	}
	epoch, _ := n.Store.Index()
	return n.Store.WaitIndex(ctx, epoch, result.GetIndex())
}
