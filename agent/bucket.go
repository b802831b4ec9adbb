package agent

import (
	"encoding/pem"
	"net/http"

	"waypoint/database/lock"
	"waypoint/fsm/state"
	"waypoint/internal/bucket/gateway"
	rpcbucket "waypoint/rpc/bucket"
)

// newBucketAccess returns the node's access to the cluster's bucket. The node names its own gateway to the members and
// jobs that ask it. So a member that loses its home node gets another gateway together with its next home node.
func newBucketAccess(a *Agent) *rpcbucket.Access {
	ownGateway := func(tx *state.Tx) (string, string) {
		addrs, ca := lock.Endpoints(tx)
		own := a.lock.addr
		switch {
		case own.IsValid():
		case len(addrs) > 0:
			return addrs[0], string(ca)
		default:
			return "", ""
		}
		// Restic looks like a browser, so it is shown the operator's certificate if that covers the address.
		if usual := a.http.server.Chain(); usual.Leaf.VerifyHostname(own.Addr().String()) == nil {
			for _, der := range usual.Certificate {
				ca = append(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
			}
		}
		return own.String(), string(ca)
	}
	return &rpcbucket.Access{Keyring: a.cluster.Secrets.Keyring, Gateway: ownGateway}
}

// withGateway adds the gateway to the routes of the HTTPS port.
func withGateway(routes http.Handler, access *rpcbucket.Access, store *state.Store) http.Handler {
	current := func() (*gateway.Bucket, error) { return access.Open(store.Read()) }
	return gateway.New(current).Before(routes)
}
