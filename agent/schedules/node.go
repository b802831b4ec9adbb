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
	// checkInterval is how often a node checks the active runs. It cannot just watch the state, which without a
	// quorum does not show that an instance has attached.
	checkInterval = 250 * time.Millisecond
	retryPause    = time.Second
	// maxClaimAge is how old a claim may be when the command starts. The answer to a claim can be late,
	// because it waits for a quorum.
	maxClaimAge = 30 * time.Second
)

// Node runs the commands in the instances that are attached to one node.
type Node struct {
	ID    string
	Store *state.Store
	// Apply applies a command to the cluster's state.
	Apply func(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error)
	// Attached reports whether an instance is attached to this node, even if the state does not show that yet.
	Attached func(instanceID string) bool
	// Carry is exec.Commands.Carry.
	Carry  func(ctx context.Context, open *execpb.Open, client exec.Client) (reached bool, err error)
	Now    func() time.Time // the cluster's time
	Logger hclog.Logger
}

// Run works until ctx ends. Running commands then go on, and the next home nodes of their instances take them over.
func (n Node) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	var busy sync.Map // the IDs of the runs that a goroutine works on
	for ctx.Err() == nil {
		changes := state.NewWatchSet()
		tx := n.Store.Read()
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
				err := task.Protect(func() error { return n.work(ctx, run, instance) })
				if err != nil && ctx.Err() == nil {
					n.Logger.Debug("cannot work on a run", "run", run.GetId(), "error", err)
				}
				_ = task.Sleep(ctx, retryPause)
			})
		}
		if len(runs) == 0 {
			_ = changes.Wait(ctx)
		} else {
			_ = task.Sleep(ctx, checkInterval)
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
	if err := n.applyUntilAnswered(ctx, &commandpb.Command_ScheduleClaim{ScheduleClaim: claim}); err != nil {
		return err
	}
	run = n.Store.Read().ScheduleRun(run.GetId())
	claimAge := n.Now().Sub(run.GetStartedAt().AsTime())
	if !runsInSession(run, claim.GetSessionId()) || claimAge > maxClaimAge {
		// The claim has failed or is too old. Giving it back lets the run be claimed again.
		release := &commandpb.ScheduleReport{
			Id:        claim.GetId(),
			SessionId: claim.GetSessionId(),
			State:     schedulepb.State_STATE_PENDING,
		}
		return n.applyUntilAnswered(ctx, &commandpb.Command_ScheduleReport{ScheduleReport: release})
	}
	return newExecution(n, run).follow(ctx, true)
}

// applyUntilAnswered repeats a command until it is applied or refused. The command must be safe to repeat.
func (n Node) applyUntilAnswered(ctx context.Context, kind commandpb.Kind) error {
	for {
		err := n.apply(ctx, kind)
		unanswered := errs.Is(err, errs.Unavailable) || errs.Is(err, errs.OutcomeUnknown) || errs.Is(err, errs.Deadline)
		if !unanswered || task.Sleep(ctx, retryPause) != nil {
			return err
		}
	}
}

// apply applies a command, and returns when this node's own state shows the result.
func (n Node) apply(ctx context.Context, kind commandpb.Kind) error {
	cmd := &commandpb.Command{RequestId: ids.At(n.Now()), TokenId: commandpb.NodeTokenID(n.ID), Kind: kind}
	result, err := n.Apply(ctx, cmd)
	if err != nil {
		return err
	}
	epoch, _ := n.Store.Index()
	return n.Store.WaitIndex(ctx, epoch, result.GetIndex())
}
