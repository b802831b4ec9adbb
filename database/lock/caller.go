package lock

import (
	"context"
	"crypto/subtle"
	"errors"
	"net/http"
	"time"

	"waypoint/api/authpb"
	"waypoint/api/lockpb"
	"waypoint/fsm/state"
	"waypoint/internal/token"
)

// caller is a member of a database.
type caller struct {
	tokenID   string
	namespace string
}

// callerOf checks the text of a token. Patroni exits if its token is refused at its start, so a token is refused
// only after this node has caught up with the leader.
func (s *Server) callerOf(ctx context.Context, text string) (caller, error) {
	if text == "" {
		return caller{}, errNoToken
	}
	id, hash, err := token.Parse(text)
	if err != nil {
		return caller{}, errBadToken
	}
	row := s.cfg.Store.Read().Token(id)
	if row == nil {
		if err := s.readBarrier(ctx); err != nil {
			return caller{}, err
		}
		row = s.cfg.Store.Read().Token(id)
	}
	if !valid(row, s.cfg.Now()) || subtle.ConstantTimeCompare(hash, row.GetSecretHash()) != 1 {
		return caller{}, errBadToken
	}
	return caller{tokenID: id, namespace: row.GetSubject()}, nil
}

func valid(row *authpb.Token, now time.Time) bool {
	return row.GetKind() == authpb.TokenKind_TOKEN_KIND_DATABASE && row.GetRevokedAt() == nil &&
		(row.GetExpiresAt() == nil || now.Before(row.GetExpiresAt().AsTime()))
}

func (s *Server) readBarrier(ctx context.Context) error {
	return s.cfg.Consensus.CallLeader(ctx, holdLimit, s.cfg.Consensus.ReadBarrier)
}

// current returns the current state, if the caller's token is still valid in it.
func (s *Server) current(ctx context.Context, from caller) (*state.Tx, error) {
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}
	tx := s.cfg.Store.Read()
	if !valid(tx.Token(from.tokenID), s.cfg.Now()) {
		return nil, errBadToken
	}
	return tx, nil
}

// authenticate returns the password as the token, which is then good on every node and does not expire:
// Patroni 3 does not authenticate again when a renewal is refused.
func (s *Server) authenticate(w http.ResponseWriter, r *http.Request) {
	request := &lockpb.AuthenticateRequest{}
	body, err := readBody(w, r, maxLogin)
	if err == nil {
		err = decode(body, request)
	}
	if err == nil {
		_, err = s.callerOf(r.Context(), request.GetPassword())
	}
	switch {
	case errors.Is(err, errBadToken), errors.Is(err, errNoToken):
		writeError(w, errBadPassword)
	case err != nil:
		writeError(w, err)
	default:
		writeJSON(w, http.StatusOK, encode(&lockpb.AuthenticateResponse{Token: request.GetPassword()}))
	}
}
