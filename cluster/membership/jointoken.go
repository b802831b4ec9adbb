package membership

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/token"
	"waypoint/protocol"
)

const (
	joinPrefix      = "wpj_"
	joinLifetime    = time.Hour
	maxJoinLifetime = 30 * 24 * time.Hour
)

// JoinToken is the content of a join token. Addresses and CA fingerprint come with it,
// so a joining node needs to trust nothing but the token.
type JoinToken struct {
	ClusterID   string   `json:"cluster"`
	Fingerprint string   `json:"ca"`
	TokenID     string   `json:"id"`
	Addrs       []string `json:"addrs"`
	Secret      []byte   `json:"-"` // encoded after the JSON; see Encode
}

// Encode returns the text of the token: "wpj_", the token's JSON in base64url, a dot, and the secret in base64url.
func (t *JoinToken) Encode() (string, error) {
	data, err := json.Marshal(t)
	if err != nil {
		return "", err
	}
	encode := base64.RawURLEncoding.EncodeToString
	return joinPrefix + encode(data) + "." + encode(t.Secret), nil
}

// ParseJoinToken reads the text of a token.
func ParseJoinToken(text string) (*JoinToken, error) {
	t := &JoinToken{}
	rest, ok := strings.CutPrefix(strings.TrimSpace(text), joinPrefix)
	encoded, secret, _ := strings.Cut(rest, ".")
	data, err := base64.RawURLEncoding.DecodeString(encoded)
	if err == nil && ok {
		err = json.Unmarshal(data, t)
	}
	if err == nil {
		t.Secret, err = base64.RawURLEncoding.DecodeString(secret)
	}
	complete := t.ClusterID != "" && t.TokenID != "" && len(t.Secret) > 0 && len(t.Addrs) > 0
	if err != nil || !ok || !complete {
		return nil, errs.New(errs.Invalid, "this is not a join token; create one with \"waypoint server join-token\"")
	}
	return t, nil
}

// Admission adds new nodes to the cluster.
type Admission struct {
	cfg    *Config
	roster *Roster
}

// CreateJoinToken creates a token with which so many nodes can join within lifetime; 0
// means one node, and an hour. Everything but the addresses follows from the request id, so a retry
// with the same request id returns the same token. The returned text lacks the secret, of which
// the server knows only the hash: the caller appends it.
func (a *Admission) CreateJoinToken(
	ctx context.Context, requestID, tokenID string, lifetime time.Duration, uses uint32, secretHash []byte,
) (*clusterpb.CreateJoinTokenResponse, error) {
	lifetime = cmp.Or(lifetime, joinLifetime)
	if lifetime < 0 || lifetime > maxJoinLifetime {
		return nil, errs.New(errs.Invalid, "a join token cannot be valid for %v: at most %v", lifetime, maxJoinLifetime)
	}
	created, err := ids.Time(requestID)
	if err != nil {
		return nil, errs.New(errs.Invalid, "create join token: %w", err)
	}
	if len(secretHash) != token.HashSize {
		return nil, errs.New(errs.Invalid,
			"the request has no hash of the join token's secret: use a client of the server's release")
	}
	t := &JoinToken{
		ClusterID:   a.cfg.Identity.ClusterID,
		Fingerprint: a.pinned(created),
		TokenID:     ids.Derive(requestID, 0),
		Addrs:       a.roster.Servers(),
	}
	expires := timestamppb.New(created.Add(lifetime))
	_, err = a.cfg.Consensus.Apply(ctx, &commandpb.Command{
		RequestId: requestID,
		TokenId:   tokenID,
		Kind: &commandpb.Command_TokenCreate{TokenCreate: &commandpb.TokenCreate{Token: &authpb.Token{
			Id:         t.TokenID,
			Kind:       authpb.TokenKind_TOKEN_KIND_JOIN,
			CreatedBy:  tokenID,
			CreatedAt:  timestamppb.New(created),
			ExpiresAt:  expires,
			SecretHash: secretHash,
			JoinUses:   uses,
		}}},
	})
	if err != nil {
		return nil, err
	}
	text, err := t.Encode()
	if err != nil {
		return nil, errors.Join(errs.New(errs.Internal, "encode join token"), err)
	}
	return &clusterpb.CreateJoinTokenResponse{Text: text, TokenId: t.TokenID, ExpiresAt: expires, Uses: max(uses, 1)}, nil
}

// pinned returns the fingerprint of the CA that new clients pinned at the given time.
func (a *Admission) pinned(at time.Time) string {
	return protocol.Fingerprint(state.PinnedAt(a.cfg.Store.Read().Authority(), at).GetCertificate())
}
