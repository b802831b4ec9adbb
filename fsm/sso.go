package fsm

import (
	"bytes"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

func ssoSet(o *op, c *commandpb.SSOSet) (*commandpb.Result, error) {
	if len(c.GetSealed()) > 0 {
		state.Put(o.WriteTx, &commandpb.Secret{Name: state.SSOSecret, Sealed: c.GetSealed()})
		return done(), nil
	}
	row := o.SecretRow(state.SSOSecret)
	if row == nil {
		return unchanged(), nil
	}
	state.Delete(o.WriteTx, row)
	return done(), nil
}

// ssoLogin makes a person's token. All attempts to finish one login have the same token ID, so only the first
// succeeds, on whichever node. The first caller, which is known by the hash of its secret, may repeat the attempt.
func ssoLogin(o *op, c *commandpb.SSOLogin) (*commandpb.Result, error) {
	token := c.GetToken()
	if o.caller.nodeID == "" {
		return nil, errs.New(errs.PermissionDenied, "only servers log people in")
	}
	if o.SecretRow(state.SSOSecret) == nil {
		return nil, errs.New(errs.PermissionDenied, "single sign-on has been turned off: log in with a token")
	}
	if earlier := o.Token(token.GetId()); earlier != nil {
		if !bytes.Equal(earlier.GetSecretHash(), token.GetSecretHash()) {
			return nil, errs.New(errs.PermissionDenied, "this login has been used: log in again")
		}
		return unchanged(token.GetId()), nil
	}
	if c.GetCodeId() != "" {
		code := o.Token(c.GetCodeId())
		isCode := code.GetKind() == authpb.TokenKind_TOKEN_KIND_LOGIN_CODE
		if !isCode || expired(code, o.position.time) || code.GetRevokedAt() != nil {
			return nil, errs.New(errs.PermissionDenied, "the code has expired or was revoked: get another one")
		}
		revoke(o, code) // A code can be used only once.
	}
	if err := insertToken(o, token, state.CreatedBySSO); err != nil {
		return nil, err
	}
	suspendLogin(o, c)
	renewTargets(o, o.Token(token.GetId()))
	return done(token.GetId()), nil
}
