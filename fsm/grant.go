package fsm

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/internal/access"
)

// grant returns the token that the caller gets when it asks for one. It allows no more than the
// caller's own, and not for longer, unless that is an administrator's.
func (o *op) grant(asked *authpb.Token) (*authpb.Token, error) {
	own, user := o.caller.token, asked.GetKind() == authpb.TokenKind_TOKEN_KIND_USER
	if own != nil && own.GetKind() != authpb.TokenKind_TOKEN_KIND_USER {
		return nil, errs.New(errs.PermissionDenied, "only users and servers make tokens")
	}
	if asked.GetSession() {
		return o.session(asked)
	}
	if own.GetSession() { // the new token is for longer than that
		own = o.Token(own.GetCreatedBy())
		asked = proto.CloneOf(asked)
		asked.CreatedBy = own.GetId()
	}
	if user && access.RoleOf(asked) == authpb.Role_ROLE_ADMIN && len(asked.GetProjects()) > 0 {
		return nil, errs.New(errs.Invalid, "an administrator's token is for the whole cluster: leave the projects out, or choose another role")
	}
	if (asked.GetRole() != authpb.Role_ROLE_UNSPECIFIED || len(asked.GetProjects()) > 0) && !o.active(nodeVersion2) {
		return nil, tooNew(o.Meta().NodeVersion)
	}
	if o.caller.scope.Holds(policypb.Right_RIGHT_ADMINISTER) == nil {
		return asked, nil
	}
	if !user {
		return nil, errs.New(errs.PermissionDenied, "only administrators make tokens for runners and servers")
	}
	token := proto.CloneOf(asked)
	if len(token.GetProjects()) == 0 {
		token.Projects, token.DestroyedProjects = own.GetProjects(), own.GetDestroyedProjects()
	}
	if token.GetExpiresAt() == nil {
		token.ExpiresAt = own.GetExpiresAt()
	}
	switch {
	case !o.caller.scope.Covers(access.OfToken(token)):
		return nil, errs.New(errs.PermissionDenied, "the new token would allow more than yours, which %s", access.Describe(own))
	case own.GetExpiresAt() != nil && token.GetExpiresAt().AsTime().After(own.GetExpiresAt().AsTime()):
		return nil, errs.New(errs.PermissionDenied, "the new token would be valid for longer than yours, which expires at %s",
			own.GetExpiresAt().AsTime().Format("2006-01-02 15:04 UTC"))
	}
	return token, nil
}

// session returns the token of a login with the caller's own one. It has the same rights, and is not
// valid for longer.
func (o *op) session(asked *authpb.Token) (*authpb.Token, error) {
	own := o.caller.token
	if !o.active(nodeVersion2) {
		return nil, tooNew(o.Meta().NodeVersion)
	}
	if own == nil || own.GetSession() {
		return nil, errs.New(errs.PermissionDenied, "log in with a token from \"waypoint token create\"")
	}
	token := proto.CloneOf(asked)
	token.Subject, token.Role, token.Projects = own.GetSubject(), own.GetRole(), own.GetProjects()
	token.DestroyedProjects = own.GetDestroyedProjects()
	if own.GetExpiresAt() != nil && (asked.GetExpiresAt() == nil || own.GetExpiresAt().AsTime().Before(asked.GetExpiresAt().AsTime())) {
		token.ExpiresAt = own.GetExpiresAt()
	}
	return token, nil
}
