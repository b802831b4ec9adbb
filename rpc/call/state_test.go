package call_test

import (
	"context"
	"testing"
	"testing/synctest"

	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/rpc/call"
	"waypoint/rpc/rpctest"
)

// leader answers every command with the same result.
type leader struct {
	call.Consensus
	result *commandpb.Result
}

func (l leader) Apply(context.Context, *commandpb.Command) (*commandpb.Result, error) {
	return l.result, nil
}

// lagging returns the state of a node that never applies what the leader has answered.
func lagging(result *commandpb.Result) *call.State {
	return call.NewState(state.New(), leader{result: result})
}

var submit = &commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{
	Id: "j1", Spec: &jobpb.Spec{Operation: jobpb.Operation_OPERATION_NOOP},
}}

func TestAWriteIsAnsweredFromItsResult(t *testing.T) {
	answer := &commandpb.Rows{Job: &jobpb.Job{Id: "j1"}}
	rows, err := lagging(&commandpb.Result{Index: 7, Rows: answer}).Write(t.Context(), submit)
	if err != nil || rows != answer {
		t.Errorf("%v, %v", rows, err)
	}
}

func TestHighestWriteIsObservedWithoutWaitingForIt(t *testing.T) {
	info := &call.Info{}
	for _, index := range []uint64{7, 3} {
		_, err := lagging(&commandpb.Result{Index: index}).Write(call.With(t.Context(), info), &commandpb.Command_Noop{})
		if err != nil || info.Observed() != 7 {
			t.Errorf("after index %d: observed %d, %v", index, info.Observed(), err)
		}
	}
}

func TestARetryReadsTheRow(t *testing.T) {
	f := rpctest.New(t)
	ctx := call.With(t.Context(), &call.Info{TokenID: commandpb.NodeTokenID(f.NodeID), RequestID: ids.New()})
	first, err := f.State().Write(ctx, submit)
	if err != nil || first.GetJob().GetState() != jobpb.State_STATE_QUEUED {
		t.Fatalf("%v, %v", first, err)
	}
	f.Do(&commandpb.Command_JobCancel{JobCancel: &commandpb.JobCancel{Id: "j1"}})
	again, err := f.State().Write(ctx, submit)
	if err != nil || again.GetJob().GetState() != jobpb.State_STATE_CANCELED {
		t.Errorf("%v, %v", again, err)
	}
}

func TestARetryWhoseRowIsNotHereIsNotDenied(t *testing.T) {
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := lagging(&commandpb.Result{Index: 1}).Write(gone, submit); !errs.Is(err, errs.Canceled) {
		t.Errorf("a canceled call: %v", err)
	}
	synctest.Test(t, func(t *testing.T) {
		_, err := lagging(&commandpb.Result{Index: 1}).Write(t.Context(), submit)
		if !errs.Is(err, errs.OutcomeUnknown) {
			t.Errorf("%v (%v); unavailable would say that nothing was written", err, errs.KindOf(err))
		}
	})
}
