package daemon_test

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent"
	"waypoint/agent/archiver"
	"waypoint/api/authpb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/runner"
	"waypoint/test/clitest"
	"waypoint/test/must"
)

// serving makes "server run" run a fake node until it is interrupted, and records its
// configuration.
func serving(w *clitest.Fixture, info agent.Info) *agent.Config {
	got := &agent.Config{}
	w.NewNode = func(_ context.Context, cfg agent.Config, _ hclog.Logger) (cli.Node, error) {
		*got = cfg
		node := &fakeNode{ready: make(chan struct{}), info: info}
		go func() {
			<-node.ready
			w.Interrupts <- syscall.SIGTERM
		}()
		return node, nil
	}
	return got
}

func TestFirstNodePrintsNextSteps(t *testing.T) {
	w := newTestEnv(t)
	info := agent.Info{NodeID: idA, Name: "n1", Addr: "10.0.0.1:9701", HTTPAddr: "10.0.0.1:9702", CAFingerprint: "sha256:aa", ClusterID: idB, UserToken: "wp1_secret"}
	cfg := serving(w, info)
	data := filepath.Join(w.Dir, "n1")
	must.NoError(t, os.Mkdir(data, 0o700))
	w.Prints(`
Node n1 is ready.

  Node     `+idA+`
  Address  10.0.0.1:9701
  HTTPS    https://10.0.0.1:9702
  Cluster  `+idB+`
  CA       sha256:aa
  Data     `+data+`

This is a new cluster. Log in from another terminal, then delete the file with
the token:

  waypoint login -addr=10.0.0.1:9701 -ca=sha256:aa -token=@`+data+`/admin.token
  rm `+data+`/admin.token

Then add nodes. A token adds one, or as many as -uses says. -name defaults to the host name:

  waypoint server join-token
  waypoint server run -join-token=TOKEN -data-dir=DIR -name=NAME

Back up `+data+`/root.keyring.
It encrypts all secrets of the cluster.

Press Ctrl-C to stop this node.
`, "server", "run", "-bootstrap", "-data-dir=n1", "-name=n1", "-addr=10.0.0.1:9701", "-profile=wan", "-log-store=bolt")
	want := agent.Config{DataDir: data, Name: "n1", Addr: "10.0.0.1:9701", Profile: "wan", LogStore: "bolt", Bootstrap: true,
		Audit: agent.AuditConfig{Size: 50, Files: 4}, Drains: agent.DrainConfig{Buffer: 256}, Archives: archiver.Settings{Every: time.Hour, Keep: 72},
		StateLimit: agent.DefaultStateLimit, TokenCalls: agent.DefaultTokenCalls, RecentLog: cfg.RecentLog}
	if !reflect.DeepEqual(*cfg, want) {
		t.Errorf("the node is %+v, want %+v", *cfg, want)
	}
	stdout, _ := w.Succeeds("server", "run", "-bootstrap", "-data-dir=n1", "-json")
	var got map[string]string
	if err := json.Unmarshal([]byte(stdout), &got); err != nil || got["userTokenFile"] != data+"/admin.token" || got["httpAddr"] != "10.0.0.1:9702" || got["caFingerprint"] != "sha256:aa" {
		t.Errorf("with -json (%v): %s", err, stdout)
	}
	file, err := os.Stat(data + "/admin.token")
	if err != nil || file.Mode() != 0o600 {
		t.Errorf("the token's file: %v, %v", file, err)
	}
}

func TestNodeWithoutHealthChecksSaysWhy(t *testing.T) {
	w := newTestEnv(t)
	cfg := serving(w, agent.Info{Name: "n1", HTTPProblem: "port 9702 is in use"})
	code, stdout, stderr := w.Run("server", "run", "-data-dir=n1", "-http-cert=web.pem", "-http-key=/etc/web.key", "-metrics-open")
	if code != 0 || !strings.Contains(stdout, "HTTPS  off: port 9702 is in use; see -http-addr\n") {
		t.Errorf("exit code %d\n%s%s", code, stdout, stderr)
	}
	want := agent.HTTPConfig{Cert: filepath.Join(w.Dir, "web.pem"), Key: "/etc/web.key", OpenMetrics: true}
	if cfg.HTTP != want {
		t.Errorf("the node has %+v, want %+v", cfg.HTTP, want)
	}
}

func TestJoinTokenFromFlagFileOrEnvironment(t *testing.T) {
	w := newTestEnv(t)
	cfg := serving(w, agent.Info{Name: "n2"})
	w.WriteFile("join.txt", "wpj_file\n")
	w.Environ = append(w.Environ, "WAYPOINT_JOIN_TOKEN=wpj_env")
	for flag, want := range map[string]string{"-join-token=wpj_flag": "wpj_flag", "-join-token=@join.txt": "wpj_file", "-name=n2": "wpj_env", "-bootstrap": ""} {
		if code, _, stderr := w.Run("server", "run", "-data-dir=n2", flag); code != 0 || cfg.JoinToken != want {
			t.Errorf("%s: exit code %d, token %q, want %q\n%s", flag, code, cfg.JoinToken, want, stderr)
		}
	}
	// A node that has already joined ignores the environment.
	must.NoError(t, os.Mkdir(filepath.Join(w.Dir, "n2"), 0o700))
	w.WriteFile("n2/node.json", "{}")
	if w.Succeeds("server", "run", "-data-dir=n2"); cfg.JoinToken != "" {
		t.Errorf("a node with data joins with %q", cfg.JoinToken)
	}
}

func TestServerRunFailsIfNodeCannotStart(t *testing.T) {
	w := newTestEnv(t)
	w.NewNode = func(context.Context, agent.Config, hclog.Logger) (cli.Node, error) {
		return nil, errs.New(errs.Conflict, "n1 holds the data of a node already; leave -bootstrap out")
	}
	w.Fails(cli.ExitFailure, "leave -bootstrap out", "server", "run", "-bootstrap", "-data-dir=n1")
	w.Fails(cli.ExitUsage, "give only one of them", "server", "run", "-bootstrap", "-join-token=x", "-data-dir=n1")
	w.Fails(cli.ExitUsage, "host:port", "server", "run", "-addr=9701", "-data-dir=n1")
}

func TestSecondSignalExitsImmediately(t *testing.T) {
	w := newTestEnv(t)
	w.NewNode = func(context.Context, agent.Config, hclog.Logger) (cli.Node, error) {
		node := &fakeNode{ready: make(chan struct{})}
		go func() {
			<-node.ready
			w.Interrupts <- syscall.SIGINT
			w.Interrupts <- syscall.SIGINT
		}()
		return &hangingNode{fakeNode: node, until: w.Exited}, nil
	}
	if code, _, stderr := w.Run("server", "run", "-data-dir=n1"); code != 0 {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

// stopsOnceItPrints sends SIGTERM after the first output.
func stopsOnceItPrints(w *clitest.Fixture) {
	w.Out.Wrote = make(chan struct{}, 9)
	go func() {
		<-w.Out.Wrote
		w.Interrupts <- syscall.SIGTERM
	}()
}

func TestRunnerAgentRunsUntilItIsStopped(t *testing.T) {
	w := newTestEnv(t)
	w.Cluster.Answer("waypoint.auth.Auth/WhoAmI", &authpb.WhoAmIResponse{Kind: "runner"})
	r := clitest.NewRunner()
	cfg := r.Install(w)
	stopsOnceItPrints(w)
	code, _, stderr := w.Run("runner", "agent", "-name=r1", "-label=zone=a", "-label=arch=arm64", "-slots=4", "-entrypoint=/ep")
	if code != 0 {
		t.Fatal(stderr)
	}
	if cfg.Name != "r1" || cfg.Local || cfg.Slots != 4 || cfg.Labels["zone"] != "a" || cfg.Labels["arch"] != "arm64" || cfg.EntrypointBinary != "/ep" {
		t.Errorf("the runner is %+v", cfg)
	}
	if !strings.HasSuffix(w.Out.String(), "Runner stopped.\n") {
		t.Error(w.Out)
	}
}

func TestRunnerAgentWithUserTokenCreatesAndRevokesItsOwn(t *testing.T) {
	w := newTestEnv(t)
	w.Cluster.Answer("waypoint.auth.Auth/WhoAmI", &authpb.WhoAmIResponse{Kind: "user"})
	w.Cluster.Answer("waypoint.auth.Auth/CreateToken", &authpb.CreateTokenResponse{Text: "wp1_runner", Token: &authpb.Token{Id: idB}})
	w.Cluster.Answer("waypoint.auth.Auth/RevokeToken", &authpb.RevokeTokenResponse{})
	r := clitest.NewRunner()
	r.Install(w)
	var target cli.Target
	make := w.NewRunner
	w.NewRunner = func(t cli.Target, cfg runner.Config) (cli.Runner, error) {
		target = t
		return make(t, cfg)
	}
	stopsOnceItPrints(w)
	if code, _, stderr := w.Run("runner", "agent"); code != 0 {
		t.Fatal(stderr)
	}
	if !strings.HasPrefix(target.Token, "wp1_"+idB+"_") || target.CA != "sha256:00" {
		t.Errorf("the runner connects as %+v", target)
	}
	made := w.Cluster.Request("waypoint.auth.Auth/CreateToken").(*authpb.CreateTokenRequest)
	if made.GetKind() != authpb.TokenKind_TOKEN_KIND_RUNNER || made.GetSubject() != "here" {
		t.Errorf("made %v", made)
	}
	if got := w.Cluster.Request("waypoint.auth.Auth/RevokeToken").(*authpb.RevokeTokenRequest).GetId(); got != idB {
		t.Errorf("revoked %s", got)
	}
}
