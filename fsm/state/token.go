package state

import (
	"encoding/hex"
	"slices"
	"time"

	"waypoint/api/authpb"
)

func tokenTable() *table[*authpb.Token] {
	return &table[*authpb.Token]{
		name: "tokens",
		id:   func(k key, t *authpb.Token) key { return k.str(t.GetId()) },
		indexes: []index[*authpb.Token]{
			{name: "ended", key: tokenEnd},
			{name: "database", key: tokenDatabase},
			{name: "code", key: tokenCode},
		},
	}
}

// tokenEnd is when a token stops to work by expiry or has stopped by
// revocation, whichever is earlier.
func tokenEnd(k key, t *authpb.Token) key {
	expires, revoked := t.GetExpiresAt(), t.GetRevokedAt()
	switch {
	case expires == nil && revoked == nil:
		return nil
	case revoked == nil:
		return k.time(expires)
	case expires == nil || revoked.AsTime().Before(expires.AsTime()):
		return k.time(revoked)
	}
	return k.time(expires)
}

// tokenDatabase is the database of a database token that has not been revoked.
func tokenDatabase(k key, t *authpb.Token) key {
	if t.GetKind() != authpb.TokenKind_TOKEN_KIND_DATABASE || t.GetRevokedAt() != nil {
		return nil
	}
	return k.str(t.GetSubject())
}

// tokenCode is the hash of a login code, which is all that its holder knows of its record.
func tokenCode(k key, t *authpb.Token) key {
	if t.GetKind() != authpb.TokenKind_TOKEN_KIND_LOGIN_CODE {
		return nil
	}
	return k.str(hex.EncodeToString(t.GetSecretHash()))
}

// CreatedBySSO is the creator of the tokens that people get by single sign-on.
const CreatedBySSO = "sso"

type tokenQueries struct{ *reader }

// Token returns the record of a token, be it valid or not.
func (q tokenQueries) Token(id string) *authpb.Token {
	return q.tables.tokens.get(q.reader, key{}.str(id))
}

// LoginCode returns the record of the login code with this hash, be it valid or not.
func (q tokenQueries) LoginCode(hash []byte) *authpb.Token {
	for row := range q.tables.tokens.ascend(q.reader, "code", key{}.str(hex.EncodeToString(hash))) {
		return row
	}
	return nil
}

// Revoked reports whether a token was revoked: itself, or the one that it is a session of.
func (q tokenQueries) Revoked(token *authpb.Token) bool {
	if token.GetRevokedAt() != nil || !token.GetSession() {
		return token.GetRevokedAt() != nil
	}
	login := q.Token(token.GetCreatedBy())
	return login == nil || login.GetRevokedAt() != nil
}

// Tokens lists all tokens, oldest first.
func (q tokenQueries) Tokens() []*authpb.Token {
	return slices.Collect(q.tables.tokens.ascend(q.reader, primary, nil))
}

// TokensEndedBefore lists at most limit tokens that were revoked or expired
// before the time.
func (q tokenQueries) TokensEndedBefore(t time.Time, limit int) []*authpb.Token {
	return before(q.tables.tokens, q.reader, "ended", t, tokenEnd, limit)
}
