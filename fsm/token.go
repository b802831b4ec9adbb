package fsm

import (
	"bytes"
	"cmp"
	"crypto/subtle"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/notifypb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
)

func tokenCreate(o *op, c *commandpb.TokenCreate) (*commandpb.Result, error) {
	token, err := o.grant(c.GetToken())
	if err == nil && token.GetInvitation() != nil {
		token, err = asInvitation(o, token)
	}
	if err != nil {
		return nil, err
	}
	if err := insertToken(o, token, o.command.GetTokenId()); err != nil {
		return nil, err
	}
	if o.caller.token.GetLink() {
		revoke(o, o.caller.token)
	}
	return done(c.GetToken().GetId()), nil
}

// repeatedLogin returns the result for a login whose token exists, and nil for a new login. All attempts to finish one
// login have the same token ID, so a recorded login cannot be replayed. The first caller, which is known by the hash of
// its secret, may repeat its attempt.
func repeatedLogin(o *op, token *authpb.Token) (*commandpb.Result, error) {
	if o.caller.nodeID == "" {
		return nil, errs.New(errs.PermissionDenied, "only servers log people in")
	}
	earlier := o.Token(token.GetId())
	switch {
	case earlier == nil:
		return nil, nil
	case !bytes.Equal(earlier.GetSecretHash(), token.GetSecretHash()):
		return nil, errs.New(errs.PermissionDenied, "this login has been used: log in again")
	}
	return unchanged(token.GetId()), nil
}

// insertToken stores a new, unused token. Its creator is creator unless the
// token names one.
func insertToken(o *op, token *authpb.Token, creator string) error {
	if token.GetId() == "" || token.GetKind() == authpb.TokenKind_TOKEN_KIND_UNSPECIFIED {
		return errs.New(errs.Invalid, "a token needs an id and a kind")
	}
	if o.Token(token.GetId()) != nil {
		return errs.New(errs.AlreadyExists, "there is a token %s already", token.GetId())
	}
	if len(token.GetWorkspaces()) > 0 && !o.active(nodeVersion5) {
		return access.WorkspacesUnsupported() // No server proposes this, because older servers would make the token.
	}
	row := &authpb.Token{
		Id:          token.GetId(),
		Kind:        token.GetKind(),
		Subject:     token.GetSubject(),
		Description: token.GetDescription(),
		CreatedAt:   o.now,
		ExpiresAt:   token.GetExpiresAt(),
		CreatedBy:   token.GetCreatedBy(),
		SecretHash:  token.GetSecretHash(),
		Host:        token.GetHost(),
		Labels:      token.GetLabels(),
		Role:        token.GetRole(),
		Projects:    token.GetProjects(),
		Session:     token.GetSession(),
	}
	if o.active(nodeVersion5) {
		row.DestroyedProjects = token.GetDestroyedProjects()
		row.Workspaces = token.GetWorkspaces()
	}
	row.Link = token.GetLink() && o.active(nodeVersion7)
	if o.active(nodeVersion7) {
		row.Issuer = token.GetIssuer()
	}
	if o.active(nodeVersion8) {
		row.PasskeyId = token.GetPasskeyId()
		row.Invitation = token.GetInvitation()
	}
	if o.active(nodeVersion9) && token.GetJoinUses() > 1 {
		row.JoinUses = token.GetJoinUses()
	}
	row.CreatedBy = cmp.Or(row.CreatedBy, creator)
	state.Put(o.WriteTx, row)
	return nil
}

func tokenRevoke(o *op, c *commandpb.TokenRevoke) (*commandpb.Result, error) {
	token := o.Token(c.GetId())
	if token == nil || !o.manages(token) {
		return nil, errs.New(errs.NotFound, "there is no token %s", c.GetId())
	}
	tokens := []*authpb.Token{token}
	if c.GetDescendants() && o.active(nodeVersion8) {
		own := o.UserTokenOf(o.caller.token).GetId()
		tokens = append(tokens, access.Descendants(o.Tokens(), token.GetId(), own, o.position.time)...)
	}
	result := unchanged(c.GetId())
	for _, token := range tokens {
		if revoke(o, token) {
			disableTargets(o, func(t *notifypb.Target) bool { return ownsTarget(o, token, t) })
			revokeGatewayKeys(o, token)
			result = done(c.GetId())
		}
	}
	return result, nil
}

// passOnDescendants is called before the records of tokens are removed. The user tokens that those have created then
// count as created by their nearest ancestor, so that revoking the descendants of that ancestor still finds them.
func passOnDescendants(o *op, removed []*authpb.Token) {
	creators := map[string]string{}
	for _, token := range removed {
		creators[token.GetId()] = token.GetCreatedBy()
	}

	for _, token := range o.Tokens() {
		// A session must end with its token, and not pass to another one.
		if token.GetKind() != authpb.TokenKind_TOKEN_KIND_USER || token.GetSession() {
			continue
		}
		ancestor := token.GetCreatedBy()
		for range removed { // No chain is longer.
			next, isRemoved := creators[ancestor]
			if !isRemoved {
				break
			}
			ancestor = next
		}
		// The first token of a chain may name no token as its creator, but single sign-on, which has a meaning.
		if ancestor != token.GetCreatedBy() && o.Token(ancestor) != nil {
			row := proto.CloneOf(token)
			row.CreatedBy = ancestor
			state.Put(o.WriteTx, row)
		}
	}
}

// revoke revokes a token. It reports false if the token was revoked before.
func revoke(o *op, token *authpb.Token) bool {
	if token.GetRevokedAt() != nil {
		return false
	}
	row := proto.CloneOf(token)
	row.RevokedAt = o.now
	state.Put(o.WriteTx, row)
	return true
}

// joinTokenUse uses a join token up and makes the node a member. The result
// names the node and the serial of its certificate; the same joiner, known by
// the key of its certificate request, gets the same result again.
func joinTokenUse(o *op, c *commandpb.JoinTokenUse) (*commandpb.Result, error) {
	token := o.Token(c.GetTokenId())
	if err := checkJoinToken(token, c.GetSecretHash()); err != nil {
		return nil, err
	}
	if len(c.GetCsrKeyHash()) == 0 || c.GetSerial() == "" {
		return nil, errs.New(errs.Invalid, "a join needs the hash of the certificate request's key and a serial")
	}
	if slices.Contains(token.GetJoinNodeIds(), c.GetNode().GetId()) {
		return joinAgainAsOneOfSeveral(o, c)
	}
	if token.GetJoinUsedAt() != nil && token.GetJoinUses() > 1 {
		return nil, errs.New(errs.Unauthenticated,
			"the join token has been used by %d other nodes: make another one", token.GetJoinUses())
	}
	if token.GetJoinUsedAt() != nil {
		return joinAgain(o, token, c.GetCsrKeyHash())
	}
	if expired(token, o.position.time) {
		return nil, errs.New(errs.Unauthenticated, "the join token has expired: make another one")
	}
	node := proto.CloneOf(c.GetNode())
	node.Serial = c.GetSerial()
	node.KeyHash = c.GetCsrKeyHash()
	if err := addMember(o, node); err != nil {
		return nil, err
	}

	row := proto.CloneOf(token)
	if token.GetJoinUses() > 1 {
		row.JoinNodeIds = append(row.JoinNodeIds, node.GetId())
	} else {
		row.JoinCsrKeyHash = c.GetCsrKeyHash()
		row.JoinNodeId = node.GetId()
		row.JoinSerial = c.GetSerial()
	}
	if len(row.GetJoinNodeIds()) >= int(row.GetJoinUses()) {
		row.JoinUsedAt = o.now
	}
	state.Put(o.WriteTx, row)
	return done(node.GetId(), c.GetSerial()), nil
}

func checkJoinToken(token *authpb.Token, secretHash []byte) error {
	switch {
	case token.GetKind() != authpb.TokenKind_TOKEN_KIND_JOIN:
		return errs.New(errs.Unauthenticated, "the join token is not known to this cluster")
	case len(secretHash) == 0 || subtle.ConstantTimeCompare(token.GetSecretHash(), secretHash) != 1:
		return errs.New(errs.Unauthenticated, "the join token's secret is wrong")
	case token.GetRevokedAt() != nil:
		return errs.New(errs.Unauthenticated, "the join token has been revoked: make another one")
	}
	return nil
}

// joinAgain repeats the answer for a joiner that did not receive it, even after
// the token has expired.
func joinAgain(o *op, token *authpb.Token, csrKeyHash []byte) (*commandpb.Result, error) {
	if subtle.ConstantTimeCompare(token.GetJoinCsrKeyHash(), csrKeyHash) != 1 {
		return nil, errs.New(errs.Unauthenticated, "the join token has been used by another node: make another one")
	}
	if o.Node(token.GetJoinNodeId()) == nil {
		return nil, errs.New(errs.Unauthenticated,
			"the node that used this join token has been removed: make another one")
	}
	return unchanged(token.GetJoinNodeId(), token.GetJoinSerial()), nil
}

// joinAgainAsOneOfSeveral is joinAgain for a token with several uses. The member's row has the key of that joiner.
func joinAgainAsOneOfSeveral(o *op, c *commandpb.JoinTokenUse) (*commandpb.Result, error) {
	member := o.Node(c.GetNode().GetId())
	if member == nil {
		return nil, errs.New(errs.Unauthenticated, "this node has been removed: join with an empty data directory")
	}
	if subtle.ConstantTimeCompare(member.GetKeyHash(), c.GetCsrKeyHash()) != 1 {
		return nil, errs.New(errs.Unauthenticated, "node %s has joined with another key", member.GetId())
	}
	return unchanged(member.GetId(), c.GetSerial()), nil
}
