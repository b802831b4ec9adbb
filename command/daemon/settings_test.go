package daemon_test

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent"
	"waypoint/agent/archiver"
	"waypoint/api/authpb"
	"waypoint/command"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/internal/sdnotify"
	"waypoint/internal/wait"
	"waypoint/test/clitest"
	"waypoint/test/must"
)

func TestFlagsOverrideEnvironmentOverridesFile(t *testing.T) {
	w := newTestEnv(t)
	cfg := serving(w, agent.Info{Name: "n1"})
	w.WriteFile("a.hcl", "data_dir = \"data\"\nname = \"file\"\naddr = \"127.0.0.1:1\"\nsnapshot_after = 5\nsnapshot_every = \"3m\"\narchive_dir = \"archives\"\narchive_keep = 5\n")
	w.WriteFile("b.hcl", "profile = \"wan\"\nsnapshot_after = 6\n")
	w.Environ = append(w.Environ, "WAYPOINT_NAME=environment", "WAYPOINT_ADDR=127.0.0.1:2", "WAYPOINT_SNAPSHOT_AFTER=7")
	if code, _, stderr := w.Run("server", "run", "-config=a.hcl", "-config=b.hcl", "-name=flag"); code != 0 {
		t.Fatal(stderr)
	}
	want := agent.Config{DataDir: filepath.Join(w.Dir, "data"), Name: "flag", Addr: "127.0.0.1:2", Profile: "wan", StateLimit: 512, SnapshotAfter: 7, SnapshotEvery: 3 * time.Minute,
		Archives: archiver.Settings{Dir: filepath.Join(w.Dir, "archives"), Every: time.Hour, Keep: 5}}
	if got := *cfg; got.DataDir != want.DataDir || got.Name != want.Name || got.Addr != want.Addr || got.Profile != want.Profile ||
		got.SnapshotAfter != want.SnapshotAfter || got.SnapshotEvery != want.SnapshotEvery || got.Archives != want.Archives {
		t.Errorf("the node is %+v, want %+v", got, want)
	}
}

func TestInvalidSettingsNameTheirSource(t *testing.T) {
	w := newTestEnv(t)
	path := w.WriteFile("s.hcl", "data_dir = \"data\"\naddr = \"9701\"\n  log_level = \"loud\"\n")
	w.Fails(cli.ExitSettings, path+":2,8: Invalid value: use host:port\n"+path+":3,15: Invalid value: use trace,", "server", "run", "-config=s.hcl")
	w.Fails(cli.ExitUsage, "-addr=1: use host:port", "server", "run", "-config=s.hcl", "-addr=1", "-log-level=info")
	w.Environ = append(w.Environ, "WAYPOINT_SNAPSHOT_AFTER=many")
	w.Fails(cli.ExitSettings, `WAYPOINT_SNAPSHOT_AFTER: "many"`, "server", "run", "-data-dir=data")
}

func TestFirstStartSettingsInFileAreIgnoredLater(t *testing.T) {
	w := newTestEnv(t)
	cfg := serving(w, agent.Info{Name: "n1"})
	token := w.WriteFile("token", "wpj_file\n")
	w.WriteFile("join.hcl", "data_dir = \"data\"\njoin_token = \"@"+token+"\"\n")
	w.WriteFile("bootstrap.hcl", "data_dir = \"data\"\nbootstrap = true\n")
	if code, _, stderr := w.Run("server", "run", "-config=join.hcl"); code != 0 || cfg.JoinToken != "wpj_file" {
		t.Errorf("joins with %q\n%s", cfg.JoinToken, stderr)
	}
	if code, _, stderr := w.Run("server", "run", "-config=bootstrap.hcl"); code != 0 || !cfg.Bootstrap {
		t.Errorf("does not bootstrap\n%s", stderr)
	}
	must.NoError(t, os.Mkdir(filepath.Join(w.Dir, "data"), 0o700))
	w.WriteFile("data/node.json", "{}")
	must.NoError(t, os.Remove(token))
	for _, file := range []string{"join.hcl", "bootstrap.hcl"} {
		if code, _, stderr := w.Run("server", "run", "-config="+file); code != 0 || cfg.JoinToken != "" || cfg.Bootstrap {
			t.Errorf("a later start with %s: %+v\n%s", file, cfg, stderr)
		}
	}
}

func TestRunnerAgentReadsConfigurationFile(t *testing.T) {
	w := newTestEnv(t)
	w.Cluster.Answer("waypoint.auth.Auth/WhoAmI", &authpb.WhoAmIResponse{Kind: "runner"})
	cfg := clitest.NewRunner().Install(w)
	w.Environ = []string{"XDG_CONFIG_HOME=" + t.TempDir(), "WAYPOINT_SERVER_TOKEN=wp1_environment", "WAYPOINT_LABEL=zone=b,disk=ssd"}
	w.WriteFile("r.hcl", "name = \"r1\"\nslots = 3\nlabel = { zone = \"a\", arch = \"arm64\" }\naddr = \"10.0.0.9:9701\"\nca = \"sha256:aa\"\ntoken = \"wp1_file\"\n")
	stopsOnceItPrints(w)
	if code, _, stderr := w.Run("runner", "agent", "-config=r.hcl", "-label=arch=amd64"); code != 0 {
		t.Fatal(stderr)
	}
	if cfg.Name != "r1" || cfg.Slots != 3 || output.Labels(cfg.Labels) != "arch=amd64,disk=ssd,zone=b" {
		t.Errorf("the runner is %+v", cfg)
	}
	if got := w.Targets[0]; got.Addrs[0] != "10.0.0.9:9701" || got.CA != "sha256:aa" || got.Token != "wp1_environment" {
		t.Errorf("connects to %+v", got)
	}
}

func TestContextReplacesConnectionInFileAndEnvironment(t *testing.T) {
	w := newTestEnv(t)
	w.Cluster.Answer("waypoint.auth.Auth/WhoAmI", &authpb.WhoAmIResponse{Kind: "runner"})
	clitest.NewRunner().Install(w)
	if code, _, stderr := w.Run("context", "create", "-addr=10.0.0.7:9701", "-ca=sha256:77", "-token=wp1_saved", "prod"); code != 0 {
		t.Fatal(stderr)
	}
	w.WriteFile("r.hcl", "addr = \"10.0.0.9:9701\"\n")
	w.Targets = nil
	stopsOnceItPrints(w)
	if code, _, stderr := w.Run("runner", "agent", "-config=r.hcl", "-context=prod"); code != 0 {
		t.Fatal(stderr)
	}
	if got := w.Targets[0]; got.Addrs[0] != "10.0.0.7:9701" || got.CA != "sha256:77" || got.Token != "wp1_saved" {
		t.Errorf("connects to %+v", got)
	}
}

// systemd receives what a service reports.
func systemd(w *clitest.Fixture) *net.UnixConn {
	w.T.Helper()
	path := filepath.Join(w.T.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	must.NoError(w.T, err)
	w.T.Cleanup(func() { conn.Close() })
	must.NoError(w.T, conn.SetReadDeadline(time.Now().Add(wait.Scaled(20*time.Second))))
	w.Environ = append(w.Environ, sdnotify.Variable+"="+path)
	return conn
}

func received(t *testing.T, conn *net.UnixConn, want string) {
	t.Helper()
	message := make([]byte, 500)
	n, err := conn.Read(message)
	if err != nil || !regexp.MustCompile("^"+want+"$").Match(message[:n]) {
		t.Errorf("systemd received %q (%v), want %s", message[:n], err, want)
	}
}

func TestServiceReportsItsStateAndReloads(t *testing.T) {
	w := newTestEnv(t)
	manager := systemd(w)
	var logger hclog.Logger
	node := &fakeNode{ready: make(chan struct{}), info: agent.Info{Name: "n1", Addr: "10.0.0.1:9701", UserToken: "wp1_secret"}}
	w.NewNode = func(_ context.Context, _ agent.Config, l hclog.Logger) (cli.Node, error) {
		logger = l
		return node, nil
	}
	w.WriteFile("s.hcl", "data_dir = \"data\"\nlog_format = \"json\"\n")
	must.NoError(t, os.Mkdir(filepath.Join(w.Dir, "data"), 0o700))
	done := make(chan int)
	go func() { done <- command.Main(t.Context(), w.Env, []string{"server", "run", "-config=s.hcl"}) }()
	received(t, manager, "STATUS=Connecting to the cluster")
	received(t, manager, "READY=1\nSTATUS=Node n1 is ready at 10.0.0.1:9701")
	for _, c := range []struct{ file, logs string }{
		{"log_level = \"debug\"\naddr = \"127.0.0.1:1\"\n", `"settings":["addr"]`},
		{"log_level = \"loud\"\n", "s.hcl:3,13: Invalid value"},
	} {
		w.WriteFile("s.hcl", "data_dir = \"data\"\nlog_format = \"json\"\n"+c.file)
		w.Hangups <- syscall.SIGHUP
		received(t, manager, "RELOADING=1\nMONOTONIC_USEC=[0-9]+")
		received(t, manager, "READY=1")
		if logger.GetLevel() != hclog.Debug || !strings.Contains(w.Err.String(), c.logs) {
			t.Errorf("after %q the level is %s; log:\n%s", c.file, logger.GetLevel(), w.Err)
		}
	}
	w.Interrupts <- syscall.SIGTERM
	received(t, manager, "STOPPING=1\nSTATUS=Leaving the cluster")
	if code := <-done; code != 0 {
		t.Errorf("exit code %d", code)
	}
	if log := w.Out.String() + w.Err.String(); strings.Contains(log, "wp1_secret") || !strings.Contains(log, "-token=@"+filepath.Join(w.Dir, "data", "admin.token")) {
		t.Errorf("the log has the user token, or does not say where it is:\n%s", log)
	}
}

func TestServiceAnswersWatchdog(t *testing.T) {
	w := newTestEnv(t)
	manager := systemd(w)
	w.Environ = append(w.Environ, "WATCHDOG_USEC=2000")
	w.NewNode = func(context.Context, agent.Config, hclog.Logger) (cli.Node, error) {
		return &fakeNode{ready: make(chan struct{})}, nil
	}
	done := make(chan int)
	go func() { done <- command.Main(t.Context(), w.Env, []string{"server", "run", "-data-dir=data"}) }()
	alive := make(chan struct{})
	go func() { // reads to the end: a full socket would delay the service
		defer close(alive)
		message := make([]byte, 500)
		for {
			n, err := manager.Read(message)
			if err != nil {
				return
			}
			if string(message[:n]) == sdnotify.Alive {
				select {
				case alive <- struct{}{}:
				default:
				}
			}
		}
	}()
	for range 2 {
		if _, ok := <-alive; !ok {
			t.Fatal("the service does not answer the watchdog")
		}
	}
	w.Interrupts <- syscall.SIGTERM
	if code := <-done; code != 0 {
		t.Errorf("exit code %d", code)
	}
}

func TestValidateConfig(t *testing.T) {
	w := newTestEnv(t)
	good, bad := w.WriteFile("good.hcl", "name = \"n1\"\n"), w.WriteFile("bad.hcl", "nam = \"n1\"\nprofile = \"x\"\nsnapshot_after = \"a\"\n")
	if code, stdout, _ := w.Run("server", "validate-config", good); code != cli.ExitFailure || !strings.Contains(stdout, "set data_dir, or WAYPOINT_DATA_DIR") {
		t.Errorf("without data_dir: exit code %d\n%s", code, stdout)
	}
	if code, stdout, _ := w.Run("server", "validate-config", "-json", good); code != cli.ExitSuccess || !strings.Contains(stdout, "set data_dir") { // as release 0.1
		t.Errorf("without data_dir, as JSON: exit code %d\n%s", code, stdout)
	}
	w.Environ = append(w.Environ, "WAYPOINT_DATA_DIR=n1")
	w.Prints("The configuration is valid.\n", "server", "validate-config", good)
	code, stdout, _ := w.Run("server", "validate-config", good, bad)
	want := []string{bad + `:1,1: Unsupported argument: An argument named "nam" is not expected here. Did you mean "name"?`,
		bad + `:3,18: Invalid value: "snapshot_after" must be a whole number from 0.`, bad + ":2,11: Invalid value: use lan or wan", ""}
	if code != cli.ExitFailure || stdout != strings.Join(want, "\n") {
		t.Errorf("exit code %d\n%s", code, stdout)
	}
	code, stdout, _ = w.Run("server", "validate-config", "-json", bad)
	var reply struct {
		Valid    bool
		Mistakes []struct {
			File, Message string
			Line, Column  int
		}
	}
	if err := json.Unmarshal([]byte(stdout), &reply); err != nil || code != cli.ExitFailure || reply.Valid || len(reply.Mistakes) != 3 || reply.Mistakes[2].Line != 2 {
		t.Errorf("exit code %d, %v: %s", code, err, stdout)
	}
	w.Fails(cli.ExitUsage, "FILE is missing", "server", "validate-config")
	code, stdout, _ = w.Run("runner", "validate-config", "-json", w.WriteFile("r.hcl", "slots = 0\n"))
	if code != cli.ExitFailure || !strings.Contains(stdout, "use at least 1") {
		t.Errorf("exit code %d: %s", code, stdout)
	}
}

func TestExampleFilesAreValid(t *testing.T) {
	for _, daemon := range []string{"server", "runner"} {
		path, err := filepath.Abs(filepath.Join("..", "..", "examples", "systemd", daemon+".hcl"))
		must.NoError(t, err)
		newTestEnv(t).Prints("The configuration is valid.\n", daemon, "validate-config", path)
	}
}
