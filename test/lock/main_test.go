package lock

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"os"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"waypoint/agent"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/nodepb"
	"waypoint/cluster"
	"waypoint/cluster/datadir"
	"waypoint/internal/ids"
	"waypoint/internal/token"
	"waypoint/internal/wait"
	"waypoint/protocol"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/testcluster"
)

// binDir holds the binaries of this run. It is set once, before any test.
var binDir string

func TestMain(m *testing.M) { os.Exit(harness.Main(&binDir, m.Run)) }

const patience = time.Minute

// startAgents starts servers in this process.
func startAgents(t *testing.T, n int, cfg agent.Config) *testcluster.Cluster {
	c := &testcluster.Cluster{Dir: t.TempDir(), Config: cfg}
	t.Cleanup(func() { must.NoError(t, c.Stop()) })
	must.NoError(t, c.Start(t.Context(), n))
	return c
}

// databaseToken makes the token of a new namespace, as the leader with that data directory.
func databaseToken(t *testing.T, dataDir string) string {
	t.Helper()
	config, addr, err := cluster.LocalCredentials(dataDir)
	must.NoError(t, err)
	material, _, err := datadir.Peek(dataDir)
	must.NoError(t, err)
	conn, err := grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(credentials.NewTLS(config)), grpc.WithNoProxy())
	must.NoError(t, err)
	defer conn.Close()
	secret := token.New()
	row := &authpb.Token{Id: ids.New(), Kind: authpb.TokenKind_TOKEN_KIND_DATABASE, Subject: ids.New(), SecretHash: secret.Hash()}
	ctx := metadata.AppendToOutgoingContext(t.Context(), protocol.HeaderRanges, protocol.EncodeRanges(protocol.Current()))
	answer, err := nodepb.NewNodeServiceClient(conn).Apply(ctx, &nodepb.ApplyRequest{Commands: []*commandpb.Command{{
		RequestId: ids.New(), TokenId: commandpb.NodeTokenID(material.Node.NodeID),
		Kind: &commandpb.Command_TokenCreate{TokenCreate: &commandpb.TokenCreate{Token: row}},
	}}})
	if err != nil || answer.GetResults()[0].GetError() != nil {
		t.Fatalf("make a token: %v, %v", answer, err)
	}
	return secret.Text(row.GetId())
}

// authorityOf returns the certificate authority that a node trusts, in PEM.
func authorityOf(t *testing.T, dataDir string) []byte {
	t.Helper()
	material, _, err := datadir.Peek(dataDir)
	must.NoError(t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: material.Trusted[0]})
}

// object is a JSON object.
type object = map[string]any

// endpoint calls one server.
type endpoint struct {
	t      *testing.T
	client *http.Client
	url    string
	token  string
}

// dial returns an endpoint that verifies the node at the address, once the node knows the token.
func dial(t *testing.T, addr string, ca []byte, token string) endpoint {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	t.Cleanup(transport.CloseIdleConnections)
	e := endpoint{t: t, client: &http.Client{Transport: transport}, url: "https://" + addr, token: token}
	e.await()
	return e
}

func (e endpoint) await() {
	e.t.Helper()
	wait.For(e.t, patience, e.url, func() bool {
		status, _, err := e.try(e.t.Context(), "kv/range", object{"key": []byte("a")})
		return err == nil && status == http.StatusOK
	})
}

func (e endpoint) post(ctx context.Context, method string, request object) (*http.Response, error) {
	body, err := json.Marshal(request)
	must.NoError(e.t, err)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url+"/v3/"+method, bytes.NewReader(body))
	must.NoError(e.t, err)
	if e.token != "" {
		req.Header.Set("Authorization", e.token)
	}
	return e.client.Do(req)
}

func (e endpoint) try(ctx context.Context, method string, request object) (status int, answer object, err error) {
	response, err := e.post(ctx, method, request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	err = json.NewDecoder(response.Body).Decode(&answer)
	return response.StatusCode, answer, err
}

// call fails the test unless the call succeeds.
func (e endpoint) call(method string, request object) object {
	e.t.Helper()
	status, answer, err := e.try(e.t.Context(), method, request)
	if err != nil || status != http.StatusOK {
		e.t.Fatalf("%s %v: %d %v, %v", method, request, status, answer, err)
	}
	return answer
}

// get returns a key with its value and numbers, or nil.
func (e endpoint) get(key string) object {
	e.t.Helper()
	if found, _ := e.call("kv/range", object{"key": []byte(key)})["kvs"].([]any); len(found) > 0 {
		return found[0].(object)
	}
	return nil
}

// renew reports whether the lease is still there.
func (e endpoint) renew(lease any) bool {
	e.t.Helper()
	return e.call("lease/keepalive", object{"ID": lease})["result"].(object)["TTL"] != nil
}

// watch returns a function that reads the events up to the first one of that revision or a later one.
func (e endpoint) watch(create object) (until func(revision int) []any) {
	e.t.Helper()
	ctx, cancel := context.WithTimeout(e.t.Context(), wait.Scaled(patience))
	e.t.Cleanup(cancel)
	response, err := e.post(ctx, "watch", object{"create_request": create})
	must.NoError(e.t, err)
	messages := json.NewDecoder(response.Body)
	next := func() object {
		var message struct{ Result object }
		must.NoError(e.t, messages.Decode(&message))
		return message.Result
	}
	if first := next(); first["created"] != true {
		e.t.Fatalf("the watch %v begins with %v", create, first)
	}
	return func(revision int) (events []any) {
		defer response.Body.Close()
		for {
			batch, _ := next()["events"].([]any)
			for _, event := range batch {
				if events = append(events, event); number(event.(object)["kv"].(object)["mod_revision"]) >= revision {
					return events
				}
			}
		}
	}
}
