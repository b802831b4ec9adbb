package fsm

import (
	"waypoint/api/actorpb"
	"waypoint/api/authpb"
)

// actorOf returns who is behind a command. The commands of a job count as those of whoever started the job.
func actorOf(o *op) *actorpb.Actor {
	token := o.caller.token
	switch {
	case !o.active(nodeVersion4):
		return nil
	case o.caller.job != nil:
		return o.caller.job.GetActor()
	case token == nil:
		return automaticActor(o, actorpb.Kind_KIND_CLUSTER)
	case token.GetKind() == authpb.TokenKind_TOKEN_KIND_RUNNER:
		return &actorpb.Actor{Kind: actorpb.Kind_KIND_RUNNER, Name: token.GetSubject(), TokenId: token.GetId()}
	}
	actor := &actorpb.Actor{Kind: actorpb.Kind_KIND_USER, Name: token.GetSubject(), TokenId: token.GetId()}
	if token.GetSession() {
		actor.TokenId = token.GetCreatedBy()
	}
	if first := o.IssuerOf(token); first != actor.GetName() {
		actor.Issuer = first
	}
	return actor
}

// automaticActor returns an actor without a token.
func automaticActor(o *op, kind actorpb.Kind) *actorpb.Actor {
	if !o.active(nodeVersion4) {
		return nil
	}
	return &actorpb.Actor{Kind: kind}
}
