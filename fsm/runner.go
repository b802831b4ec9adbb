package fsm

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// runnerAttach records the home of a runner.
func runnerAttach(o *op, c *commandpb.RunnerAttach) (*commandpb.Result, error) {
	runner := c.GetRunner()
	if runner.GetId() == "" || runner.GetNodeId() == "" || runner.GetGeneration() == 0 {
		return nil, errs.New(errs.Invalid, "an attach needs a runner, a node and a generation")
	}
	old := o.Runner(runner.GetId())
	if !runnerMayAttach(runner, old) {
		return nil, staleAttach("runner", runner.GetId())
	}
	row := proto.CloneOf(runner)
	if err := applyRunnerToken(o, row); err != nil {
		return nil, err
	}
	row.State = runnerpb.State_STATE_ATTACHED
	row.AttachedAt = o.now
	row.ChangedAt = o.now
	state.Put(o.WriteTx, row)
	return done(row.GetId()), nil
}

// applyRunnerToken gives a runner's row the labels of its token, and checks its host against the token, because both
// decide which jobs the runner gets. A token without a host is bound to the host of its first runner.
// Runners with a user's token are left alone, because they only take jobs that name them.
func applyRunnerToken(o *op, row *runnerpb.Runner) error {
	token := o.Token(row.GetTokenId())
	if token.GetKind() != authpb.TokenKind_TOKEN_KIND_RUNNER {
		return nil
	}
	row.Labels = token.GetLabels()
	if token.GetHost() == row.GetHost() {
		return nil
	}
	if token.GetHost() != "" {
		return errs.New(errs.PermissionDenied, "the token is for runners on host %q, not %q: "+
			"create another one for this host, or start the runner with -host=%s",
			token.GetHost(), row.GetHost(), token.GetHost())
	}
	for _, other := range o.Tokens() {
		valid := other.GetRevokedAt() == nil && !expired(other, o.position.time)
		if valid && other.GetKind() == token.GetKind() && other.GetHost() == row.GetHost() {
			return errs.New(errs.PermissionDenied,
				"host %q belongs to the runner token %s: revoke that one, or create this one with -host=%s",
				row.GetHost(), other.GetId(), row.GetHost())
		}
	}
	bound := proto.CloneOf(token)
	bound.Host = row.GetHost()
	state.Put(o.WriteTx, bound)
	return nil
}

func runnerMayAttach(runner, old *runnerpb.Runner) bool {
	if old == nil || runner.GetGeneration() > old.GetGeneration() {
		return true
	}
	return old.GetState() != runnerpb.State_STATE_DETACHED && attachmentOf(old) == attachmentOf(runner)
}

// runnerDetach records that a runner's stream has ended, or forgets a runner
// whose process has ended.
func runnerDetach(o *op, c *commandpb.RunnerDetach) (*commandpb.Result, error) {
	old := o.Runner(c.GetId())
	if old == nil {
		return unchanged(c.GetId()), nil
	}
	if attachmentOf(old) != attachmentOf(c) {
		return nil, staleAttach("runner", c.GetId())
	}
	if c.GetGone() {
		state.Delete(o.WriteTx, old)
		return done(c.GetId()), nil
	}
	if old.GetState() == runnerpb.State_STATE_DETACHED {
		return unchanged(c.GetId()), nil
	}
	row := proto.CloneOf(old)
	row.State = runnerpb.State_STATE_DETACHED
	row.ChangedAt = o.now
	state.Put(o.WriteTx, row)
	return done(c.GetId()), nil
}
