package membership

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"waypoint/api/clusterpb"
	"waypoint/cluster/pki"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/protocol"
	"waypoint/test/must"
)

// joinServer answers the first joins with its failures, and accepts the later ones.
type joinServer struct {
	clusterpb.UnimplementedClusterServer
	failures []errs.Kind
	calls    atomic.Int64
}

func (s *joinServer) Join(context.Context, *clusterpb.JoinRequest) (*clusterpb.JoinResponse, error) {
	if i := int(s.calls.Add(1)) - 1; i < len(s.failures) {
		return nil, errs.ToStatus(errs.New(s.failures[i], "failure %d", i))
	}
	return &clusterpb.JoinResponse{}, nil
}

// serve returns a token for the server, and a function that stops it.
func (s *joinServer) serve(t *testing.T) (token *JoinToken, stop func()) {
	t.Helper()
	clusterID, nodeID := ids.New(), ids.New()
	ca, err := pki.NewCA(clusterID, time.Now())
	must.NoError(t, err)
	key, err := pki.NewKey()
	must.NoError(t, err)
	chain, err := ca.Sign(&key.PublicKey, clusterID, nodeID, pki.Serial([]byte(nodeID)), time.Now())
	must.NoError(t, err)
	cert := &tls.Certificate{Certificate: append(chain, ca.DER), PrivateKey: key}
	server := grpc.NewServer(grpc.Creds(credentials.NewServerTLSFromCert(cert)))
	clusterpb.RegisterClusterServer(server, s)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	go func() { _ = server.Serve(listener) }() // Stop ends it.
	t.Cleanup(server.Stop)
	addrs := []string{listener.Addr().String()}
	return &JoinToken{ClusterID: clusterID, Fingerprint: protocol.Fingerprint(ca.DER), Addrs: addrs}, server.Stop
}

func TestAJoinIsRepeatedOnlyWhileAServerSaysThatItIsUnavailable(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name      string
		failures  []errs.Kind
		wantCalls int64
		want      errs.Kind
	}{
		{"the server catches up", []errs.Kind{errs.Unavailable, errs.Unavailable}, 3, 0},
		{"it then refuses the token", []errs.Kind{errs.Unavailable, errs.Unauthenticated}, 2, errs.Unauthenticated},
		{"it fails otherwise", []errs.Kind{errs.Internal}, 1, errs.Unavailable},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			server := &joinServer{failures: tt.failures}
			token, _ := server.serve(t)
			_, err := token.request(t.Context(), &clusterpb.JoinRequest{}, hclog.NewNullLogger())
			if calls := server.calls.Load(); errs.KindOf(err) != tt.want || calls != tt.wantCalls {
				t.Errorf("got %v after %d calls, want the kind %v after %d", err, calls, tt.want, tt.wantCalls)
			}
		})
	}
}

func TestAJoinDoesNotWaitForAnAddressWithoutAServer(t *testing.T) {
	t.Parallel()
	token, stop := new(joinServer).serve(t)
	stop()
	began := time.Now()
	_, err := token.request(t.Context(), &clusterpb.JoinRequest{}, hclog.NewNullLogger())
	if took := time.Since(began); !errs.Is(err, errs.Unavailable) || took >= joinPatience {
		t.Errorf("got %v after %s", err, took)
	}
}
