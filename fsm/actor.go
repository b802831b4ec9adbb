package fsm

import (
	"waypoint/api/actorpb"
	"waypoint/api/authpb"
	"waypoint/internal/access"
)

// maxIssuers bounds the search through tokens that have made each other.
const maxIssuers = 32

// actorOf returns who is behind a command. What a job does is done by whoever has started it.
func actorOf(o *op) *actorpb.Actor {
	token := o.caller.token
	switch {
	case !o.active(nodeVersion4):
		return nil
	case o.caller.job != nil:
		return o.caller.job.GetActor()
	case token == nil:
		return automatic(o, actorpb.Kind_KIND_CLUSTER)
	case token.GetKind() == authpb.TokenKind_TOKEN_KIND_RUNNER:
		return &actorpb.Actor{Kind: actorpb.Kind_KIND_RUNNER, Name: token.GetSubject(), TokenId: token.GetId()}
	}
	actor := &actorpb.Actor{Kind: actorpb.Kind_KIND_USER, Name: token.GetSubject(), TokenId: token.GetId()}
	if token.GetSession() {
		actor.TokenId = token.GetCreatedBy()
	}
	if first := firstIssuer(o, token).GetSubject(); first != actor.GetName() {
		actor.Issuer = first
	}
	return actor
}

// firstIssuer returns the token from which one descends, as far as no admin has made it.
func firstIssuer(o *op, token *authpb.Token) *authpb.Token {
	for range maxIssuers {
		issuer := o.Token(token.GetCreatedBy())
		if issuer == nil || access.RoleOf(issuer) == authpb.Role_ROLE_ADMIN {
			break
		}
		token = issuer
	}
	return token
}

// automatic returns an actor without a token.
func automatic(o *op, kind actorpb.Kind) *actorpb.Actor {
	if !o.active(nodeVersion4) {
		return nil
	}
	return &actorpb.Actor{Kind: kind}
}
