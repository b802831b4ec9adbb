package serve

import (
	"context"
	"crypto/tls"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"waypoint/api/commandpb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/internal/access"
	"waypoint/protocol"
	"waypoint/rpc/call"
	"waypoint/rpc/policy"
)

// rowWait bounds how long a node that does not know a token or another node tries to become
// current before it refuses.
const rowWait = time.Second

// identify authenticates the caller and refuses it if the policy does not admit
// it or it lacks the right that the method needs. A token takes precedence over a certificate. The
// credential is nil for anonymous callers. If it is not, its use must end with the call, also after an error.
func (c *chain) identify(ctx context.Context, info *call.Info, rule *policypb.Policy, headers metadata.MD) (*credential, error) {
	if policy.Open(rule) {
		found := c.validToken(headers)
		c.callers.note(found, headers)
		info.Caller, info.HasValidToken = policypb.Caller_CALLER_ANONYMOUS, found != nil
		return nil, c.checkCanVerify(headers)
	}
	var held *credential
	if text := first(headers, protocol.HeaderAuthorization); text != "" {
		var found *holder
		var err error
		if held, found, err = c.verify(ctx, text); err != nil {
			return nil, err
		}
		c.callers.note(found, headers)
		if held.use, err = c.calls.begin(held.id, found.caller); err != nil {
			_ = grpc.SetTrailer(ctx, metadata.Pairs(protocol.HeaderPushback, pushback))
			return nil, err // and the caller is unknown to the audit log, which it could fill
		}
		info.Caller, info.TokenID, info.Subject, info.Attempt = found.caller, held.id, found.subject, found.attempt
		info.Scope, held.destroyed = found.scope, found.destroyed
	} else if nodeID, ok, err := c.node(ctx); err != nil {
		return nil, err
	} else if ok {
		info.Caller, info.TokenID, info.Subject = policypb.Caller_CALLER_NODE, commandpb.NodeTokenID(nodeID), nodeID
		info.NodeID, info.Scope = nodeID, access.Everything()
		held = &credential{id: info.TokenID, node: nodeID}
	} else {
		return nil, errs.New(errs.Unauthenticated,
			"the call of %s carries no token: log in with \"waypoint login\" or set WAYPOINT_SERVER_TOKEN", info.Method)
	}
	if !policy.Admits(rule, info.Caller) {
		return held, errs.New(errs.PermissionDenied, "%s may not call %s, which is for %s: use a token of the right kind",
			callerWord(info.Caller), info.Method, admitted(rule))
	}
	if right := rule.GetRight(); right != policypb.Right_RIGHT_UNSPECIFIED {
		if err := info.Scope.Holds(right); err != nil {
			return held, err
		}
	}
	setAuthenticated(ctx)
	return held, nil
}

// checkCanVerify refuses a call that needs no token but has one if this node cannot
// verify tokens. Such a call is a client's first: the node would refuse all that
// follow, so the client must connect to another one.
func (c *chain) checkCanVerify(headers metadata.MD) error {
	if first(headers, protocol.HeaderAuthorization) == "" {
		return nil
	}
	return c.canVerify()
}

// canVerify returns an error while this node has no state to check tokens with.
func (c *chain) canVerify() error {
	if c.Store.Meta().ClusterID == "" {
		return errs.New(errs.Unavailable, "node %s has not restored its state yet: retry, or use another node", c.NodeName)
	}
	return nil
}

// verify returns the credential in an authorization header and its holder. If this node does not
// know it, verify waits for the read barrier, in case the node lags.
func (c *chain) verify(ctx context.Context, header string) (*credential, *holder, error) {
	held, err := parse(header)
	if err == nil {
		err = c.canVerify()
	}
	if err != nil {
		return nil, nil, err
	}
	if found, err := held.find(c.Store.Read(), c.Now()); found != nil || err != nil {
		return held, found, err
	}
	bounded, cancel := context.WithTimeout(ctx, rowWait)
	defer cancel()
	behind := c.ReadBarrier(bounded)
	found, err := held.find(c.Store.Read(), c.Now())
	switch {
	case found != nil || err != nil:
	case behind != nil:
		err = errs.New(errs.Unavailable,
			"node %s does not know the token and cannot reach a quorum to look it up: retry, or use another node: %w", c.NodeName, behind)
	default:
		err = errs.New(errs.Unauthenticated, "cluster %s does not know the token %s: log in with another one", c.Store.Meta().ClusterID, held.id)
	}
	return held, found, err
}

// node returns the id of the calling node according to its certificate. Before it
// refuses a node it waits for the read barrier, in case this node lags, for
// example after its start: the other node would take the refusal to mean that it
// was removed.
func (c *chain) node(ctx context.Context) (string, bool, error) {
	tlsState, ok := connection(ctx)
	if !ok || len(tlsState.PeerCertificates) == 0 {
		return "", false, nil
	}
	if id, ok := c.Peers.PeerIdentity(tlsState); ok {
		return id, true, nil
	}
	bounded, cancel := context.WithTimeout(ctx, rowWait)
	defer cancel()
	err := c.ReadBarrier(bounded)
	if id, ok := c.Peers.PeerIdentity(tlsState); ok {
		return id, true, nil
	}
	if err != nil {
		return "", false, errs.New(errs.Unavailable, "node %s does not know the calling node and cannot reach a quorum to look it up: %w", c.NodeName, err)
	}
	return "", false, errs.New(errs.Unauthenticated,
		"the certificate shown is not that of a member of the cluster: a node that was removed, or without which the cluster was recovered, joins again with an empty data directory")
}

func connection(ctx context.Context) (tls.ConnectionState, bool) {
	from, ok := peer.FromContext(ctx)
	if !ok {
		return tls.ConnectionState{}, false
	}
	switch info := from.AuthInfo.(type) {
	case unauthenticatedConn:
		return info.ConnectionState(), true
	case credentials.TLSInfo:
		return info.State, true
	}
	return tls.ConnectionState{}, false
}

func callerWord(caller policypb.Caller) string {
	switch caller {
	case policypb.Caller_CALLER_USER:
		return "a user"
	case policypb.Caller_CALLER_RUNNER:
		return "a runner"
	case policypb.Caller_CALLER_JOB:
		return "a job"
	case policypb.Caller_CALLER_ENTRYPOINT:
		return "an entrypoint"
	case policypb.Caller_CALLER_NODE:
		return "a node"
	}
	return "an anonymous caller"
}

func admitted(rule *policypb.Policy) string {
	words := make([]string, 0, len(rule.GetCallers()))
	for _, caller := range rule.GetCallers() {
		words = append(words, strings.TrimPrefix(strings.TrimPrefix(callerWord(caller), "a "), "an ")+"s")
	}
	return strings.Join(words, " and ")
}
