// Package token makes and reads the texts of tokens. A text has the ID of a record in the state, and a secret.
// Whoever asks for a token makes the secret and sends only its hash. So no server knows the secret, and what a
// server stores is not enough to make a token.
package token

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
)

const (
	// prefix identifies the format and makes leaked tokens easy to find.
	prefix = "wp1_"
	// maxID is the length of the longest ID, in bytes.
	maxID = 64
	// HashSize is the length of a secret's hash, in bytes.
	HashSize = sha256.Size
)

// Secret is the secret part of a token's text.
type Secret [32]byte

// New returns a random secret.
func New() (s Secret) {
	rand.Read(s[:]) // never fails: the runtime ends the process instead
	return s
}

// Hash returns the SHA-256 of the secret, which the token's record has.
func (s Secret) Hash() []byte {
	sum := sha256.Sum256(s[:])
	return sum[:]
}

// Text returns the text of the token with this ID: "wp1_", the ID, "_" and the secret in
// unpadded base64url.
func (s Secret) Text(id string) string { return prefix + id + "_" + s.encode() }

func (s Secret) encode() string { return base64.RawURLEncoding.EncodeToString(s[:]) }

// decode reads what encode has written.
func (s *Secret) decode(text string) bool {
	if len(text) != base64.RawURLEncoding.EncodedLen(len(s)) {
		return false
	}
	n, err := base64.RawURLEncoding.Strict().Decode(s[:], []byte(text))
	return err == nil && n == len(s)
}

// Parse returns the ID and the hash of the secret in a text. The error has the kind
// Unauthenticated.
func Parse(text string) (id string, hash []byte, err error) {
	rest, ok := strings.CutPrefix(text, prefix)
	id, encoded, found := strings.Cut(rest, "_")
	var secret Secret
	if !ok || !found || id == "" || len(id) > maxID || !secret.decode(encoded) {
		return "", nil, errs.New(errs.Unauthenticated, "invalid token; check that you copied all of it")
	}
	return id, secret.Hash(), nil
}

// Create makes a user or runner token. The server gets only the hash of the secret; Create adds the token's text to
// the answer.
func Create(
	ctx context.Context, client authpb.AuthClient, req *authpb.CreateTokenRequest,
) (*authpb.CreateTokenResponse, error) {
	secret := New()
	req = proto.CloneOf(req)
	req.SecretHash = secret.Hash()
	answer, err := client.CreateToken(ctx, req)
	if err == nil {
		answer.Text = secret.Text(answer.GetToken().GetId())
	}
	return answer, err
}

// CreateJoin makes a join token. The server gets only the hash of the secret; CreateJoin appends the secret to the
// text in the answer.
func CreateJoin(
	ctx context.Context, client clusterpb.ClusterClient, req *clusterpb.CreateJoinTokenRequest,
) (*clusterpb.CreateJoinTokenResponse, error) {
	secret := New()
	req = proto.CloneOf(req)
	req.SecretHash = secret.Hash()
	answer, err := client.CreateJoinToken(ctx, req)
	if err == nil {
		answer.Text += secret.encode()
	}
	return answer, err
}

// CreateDeployment creates a deployment and, if the deployment has entrypoints, their token. The server gets only
// the hash of the secret; CreateDeployment adds the token to the answer.
func CreateDeployment(
	ctx context.Context, client deploymentpb.DeploymentServiceClient, req *deploymentpb.CreateDeploymentRequest,
) (*deploymentpb.CreateDeploymentResponse, error) {
	secret := New()
	if req.GetEntrypoint() {
		req = proto.CloneOf(req)
		req.EntrypointSecretHash = secret.Hash()
	}
	answer, err := client.CreateDeployment(ctx, req)
	if id := answer.GetDeployment().GetTokenId(); err == nil && id != "" {
		answer.EntrypointToken = secret.Text(id)
	}
	return answer, err
}
