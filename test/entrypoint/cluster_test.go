package entrypoint

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/api/logspb"
	"waypoint/client"
	clientexec "waypoint/client/exec"
	"waypoint/internal/ids"
	"waypoint/internal/token"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/testcert"
	"waypoint/test/testcluster"
)

// server is one real node, which all tests share.
type server struct {
	*client.Client
	cluster *testcluster.Cluster
	addr    string
	pin     string // of its CA
	ca      string // PEM
}

// theServer is started when the first test needs it.
var theServer struct {
	once sync.Once
	s    *server
	err  error
}

// node returns the running node.
func node(t *testing.T) *server {
	t.Helper()
	theServer.once.Do(func() { theServer.s, theServer.err = startServer() })
	must.NoError(t, theServer.err)
	return theServer.s
}

func endCluster() {
	if s := theServer.s; s != nil {
		_ = s.Close()
		_ = s.cluster.Stop()
	}
}

func startServer() (*server, error) {
	c := &testcluster.Cluster{Dir: built.dir}
	if err := c.Start(context.Background(), 1); err != nil {
		return nil, errors.Join(err, c.Stop())
	}
	s := &server{cluster: c, addr: c.Addrs()[0], pin: c.CA}
	var err error
	if s.ca, err = caOf(s.addr); err == nil {
		s.Client, err = c.Dial(c.Token, s.addr)
	}
	if err != nil {
		return nil, errors.Join(err, c.Stop())
	}
	return s, nil
}

// caOf asks a node for its CA's certificate; the client of the tests checks the
// fingerprint.
func caOf(addr string) (string, error) {
	conn, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}})
	if err != nil {
		return "", err
	}
	defer conn.Close()
	for _, cert := range conn.ConnectionState().PeerCertificates {
		if cert.IsCA {
			return (&testcert.CA{Cert: cert}).PEM(), nil
		}
	}
	return "", errors.New("the node does not show its CA")
}

// deployment is one of the node's, for one test.
type deployment struct {
	t        *testing.T
	s        *server
	id       string
	token    string
	tokenID  string
	project  string
	greeting string // in its configuration
}

// deploy makes the records of a deployment with the variable GREETING.
func deploy(t *testing.T) *deployment {
	t.Helper()
	s := node(t)
	ctx := within(t, time.Minute)
	d := &deployment{t: t, s: s, project: "p-" + fmt.Sprintf("%x", ids.New()[10:20])}
	d.greeting = "hello " + d.project
	made, err := harness.RecordDeployment(ctx, s.Conn(), d.app())
	must.NoError(t, err)
	d.id, d.token, d.tokenID = made.GetDeployment().GetId(), made.GetEntrypointToken(), made.GetDeployment().GetTokenId()
	d.set("GREETING", d.greeting)
	return d
}

func (d *deployment) app() *apppb.Ref {
	return &apppb.Ref{Project: d.project, App: "web", Workspace: "default"}
}

// env is an entrypoint's environment for this deployment, with the node at addr.
func (d *deployment) env(addr string, more ...string) []string {
	return append([]string{
		"WAYPOINT_SERVER_ADDR=" + addr, "WAYPOINT_SERVER_CA=" + d.s.pin,
		"WAYPOINT_DEPLOYMENT_ID=" + d.id, "WAYPOINT_ENTRYPOINT_TOKEN=" + d.token,
	}, more...)
}

// patientEnv is env for the server's own address, without the time limit for the configuration. On a busy machine, the
// child would otherwise start without its configuration, and be restarted during the test.
func (d *deployment) patientEnv(more ...string) []string {
	return append(d.env(d.s.addr, "WAYPOINT_ENTRYPOINT_REQUIRE_CONFIG=1"), more...)
}

func (d *deployment) set(name, value string) {
	d.t.Helper()
	_, err := configpb.NewConfigClient(d.s.Conn()).Set(within(d.t, time.Minute), &configpb.SetRequest{
		Changes: []*configpb.Change{{Scope: &configpb.Scope{Project: d.project}, Name: name, Value: value}},
	})
	must.NoError(d.t, err)
}

// revoke makes the deployment's token worthless.
func (d *deployment) revoke() {
	d.t.Helper()
	_, err := authpb.NewAuthClient(d.s.Conn()).RevokeToken(within(d.t, time.Minute), &authpb.RevokeTokenRequest{Id: d.tokenID})
	must.NoError(d.t, err)
}

func (d *deployment) destroy() {
	d.t.Helper()
	_, err := deploymentpb.NewDeploymentServiceClient(d.s.Conn()).DestroyDeployment(within(d.t, time.Minute),
		&deploymentpb.DestroyDeploymentRequest{Id: d.id})
	must.NoError(d.t, err)
}

// expired makes a token whose time is over: its request says that it was made
// some minutes ago. Only tokens of users and runners have a lifetime that a
// caller can choose; a node looks at that first.
func (s *server) expired(t *testing.T) string {
	t.Helper()
	ctx := client.WithRequestID(within(t, time.Minute), ids.At(time.Now().Add(-4*time.Minute)))
	made, err := token.Create(ctx, authpb.NewAuthClient(s.Conn()), &authpb.CreateTokenRequest{
		Kind: authpb.TokenKind_TOKEN_KIND_RUNNER, Subject: "test", Lifetime: durationpb.New(time.Minute),
	})
	must.NoError(t, err)
	if expires := made.GetToken().GetExpiresAt().AsTime(); expires.After(time.Now()) {
		t.Fatalf("the token expires only at %s", expires)
	}
	return made.GetText()
}

// instance waits for the deployment's one attached instance.
func (d *deployment) instance() *deploymentpb.Instance {
	d.t.Helper()
	var found *deploymentpb.Instance
	eventually(d.t, "an attached instance", func() bool {
		reply, err := deploymentpb.NewDeploymentServiceClient(d.s.Conn()).ListInstances(within(d.t, testTimeout),
			&deploymentpb.ListInstancesRequest{DeploymentId: d.id})
		must.NoError(d.t, err)
		for _, one := range reply.GetInstances() {
			if one.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED {
				found = one
			}
		}
		return found != nil
	})
	return found
}

// logs returns what the node has of the deployment's log, with what it says
// about gaps.
func (d *deployment) logs() string {
	d.t.Helper()
	stream, err := logspb.NewLogsClient(d.s.Conn()).Stream(within(d.t, testTimeout), &logspb.StreamRequest{DeploymentId: d.id, App: d.app()})
	must.NoError(d.t, err)
	var text bytes.Buffer
	for {
		reply, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return text.String()
		}
		must.NoError(d.t, err)
		for _, batch := range reply.GetBatches() {
			if gap := batch.GetGap(); gap != nil {
				fmt.Fprintf(&text, "(gap of %d lines: %s)\n", gap.GetLines(), gap.GetReason())
			}
			for _, line := range batch.GetLines() {
				text.Write(append(line.GetData(), '\n'))
			}
		}
	}
}

// awaitLog waits until the deployment's log holds a text.
func (d *deployment) awaitLog(text string) {
	d.t.Helper()
	eventually(d.t, fmt.Sprintf("%q in the log", text), func() bool { return strings.Contains(d.logs(), text) })
}

// exec runs a command in an instance and returns its output and exit code.
func (d *deployment) exec(ctx context.Context, instance string, argv ...string) (string, int, error) {
	var text bytes.Buffer
	code, err := clientexec.Run(ctx, execpb.NewExecClient(d.s.Conn()), clientexec.Config{
		Open: &execpb.Open{InstanceId: instance, Argv: argv}, Stdout: &text, Stderr: &text,
	})
	return text.String(), code, err
}

// within is a context that ends after limit or with the test.
func within(t *testing.T, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}
