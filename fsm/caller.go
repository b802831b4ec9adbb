package fsm

import (
	"time"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/internal/access"
)

// caller is the sender of a command: a node, the holder of a token, or the runner of a job.
// For a task of the leader, nodeID, token and job are all unset.
type caller struct {
	nodeID string
	token  *authpb.Token
	job    *jobpb.Job
	scope  access.Scope
}

func (c caller) kind() authpb.TokenKind { return c.token.GetKind() }

// admit refuses callers that may not apply any command now: leader tasks of
// another term, and tokens and nodes that are not valid. These refusals are not
// stored.
func (o *op) admit() error {
	o.caller.scope = access.Everything()
	if term := o.command.GetTerm(); term != 0 && term != o.position.term {
		return errs.New(errs.StaleAttempt, "the command is from term %d, but the current term is %d",
			term, o.position.term)
	}
	switch o.command.GetKind().(type) {
	case *commandpb.Command_Bootstrap, *commandpb.Command_JoinTokenUse, *commandpb.Command_Recover:
		// Before Bootstrap there is no cluster, JoinTokenUse brings its own secret, and Recover is never proposed.
		return nil
	}
	id := o.command.GetTokenId()
	if nodeID, isNode := commandpb.NodeOf(id); isNode {
		return o.admitNode(nodeID)
	}
	if fence := commandpb.JobOf(id); fence != nil {
		return o.admitJob(fence)
	}
	if id == "" && o.command.GetTerm() != 0 {
		return nil
	}
	return o.admitToken(id)
}

func (o *op) admitNode(id string) error {
	if o.Node(id) == nil {
		return errs.New(errs.Unauthenticated, "node %s is not a member of the cluster", id)
	}
	o.caller.nodeID = id
	return nil
}

// admitJob admits an attempt of a job while it runs, unless the token that submitted the job was
// revoked.
func (o *op) admitJob(fence *deploymentpb.Fence) error {
	job, err := o.runningJob(fence)
	if err != nil {
		return err
	}
	if o.Token(job.GetCreatedBy()).GetRevokedAt() != nil {
		return errs.New(errs.Unauthenticated, "the token that submitted the job has been revoked")
	}
	o.caller.job = job
	o.caller.scope = access.OfJob(job.GetSpec())
	if job.GetSpec().Rehearses() {
		o.caller.scope = o.caller.scope.WithTests(o.TestedWorkspace)
	}
	return nil
}

func (o *op) admitToken(id string) error {
	token := o.Token(id)
	switch {
	case token == nil:
		return errs.New(errs.Unauthenticated, "the token is not known")
	case o.Revoked(token):
		return errs.New(errs.Unauthenticated, "the token has been revoked")
	case expired(token, o.position.time):
		return errs.New(errs.Unauthenticated, "the token has expired")
	case token.GetKind() == authpb.TokenKind_TOKEN_KIND_JOIN:
		return errs.New(errs.Unauthenticated, "a join token is good for joining only")
	}
	o.caller.token = token
	// Before node protocol 2 there were no roles, and only the tokens of entrypoints were limited.
	if o.active(nodeVersion2) || token.GetKind() == authpb.TokenKind_TOKEN_KIND_ENTRYPOINT {
		o.caller.scope = access.OfToken(token)
	}
	if o.active(nodeVersion7) {
		o.caller.scope = o.caller.scope.WithTests(o.TestedWorkspace)
	}
	return nil
}

// expired reports whether a token has expired at the given time. A token is invalid from the very
// moment of its expiry.
func expired(token *authpb.Token, now time.Time) bool {
	return token.GetExpiresAt() != nil && !token.GetExpiresAt().AsTime().After(now)
}

// leaderOnly refuses the command unless a task of the leader has sent it.
func (o *op) leaderOnly() error {
	if o.command.GetTerm() == 0 {
		return errs.New(errs.PermissionDenied, "only the leader does this")
	}
	return nil
}
