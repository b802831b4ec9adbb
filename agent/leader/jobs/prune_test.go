package jobs

import (
	"context"
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// counting is a leader that counts commands.
type counting struct {
	*rpctest.Fixture
	commands int
}

// Apply implements leader.Term.
func (c *counting) Apply(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error) {
	c.commands++
	cmd.Term = 1
	return c.Fixture.Apply(ctx, cmd)
}

func TestAllOldRowsArePrunedAtOnce(t *testing.T) {
	term := &counting{Fixture: rpctest.New(t)}
	for range 2*pruneRows + 10 {
		id := ids.New()
		term.Do(&commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{Id: id, Spec: &jobpb.Spec{Operation: jobpb.Operation_OPERATION_NOOP}}})
		term.Do(&commandpb.Command_JobCancel{JobCancel: &commandpb.JobCancel{Id: id}})
	}
	j := New(Config{Store: term.Store, JobsKeep: 5})
	must.NoError(t, j.pruneAll(t.Context(), term))
	if left := len(term.Store.Read().Jobs(state.JobFilter{})); left != 5 || term.commands != 3 {
		t.Errorf("%d jobs are left after %d commands", left, term.commands)
	}
}
