package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// service is a process that the test runs as systemd would, according to a unit of the
// release archive.
type service struct {
	t       *testing.T
	cluster *harness.Cluster
	unit    map[string]string
	config  string // path of the configuration file
	log     string // path of the output
	manager *net.UnixConn
	cmd     *exec.Cmd
}

// startService starts a unit with a configuration file and waits until it is ready.
func startService(t *testing.T, c *harness.Cluster, name, config string) *service {
	t.Helper()
	s := &service{t: t, cluster: c, unit: readUnit(t, name), config: filepath.Join(c.Dir, name+".hcl"), log: filepath.Join(c.Dir, name+".log")}
	var err error
	s.manager, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(c.Dir, name+".sock"), Net: "unixgram"})
	must.NoError(t, err)
	t.Cleanup(func() {
		s.stop()
		s.manager.Close()
		if t.Failed() {
			t.Logf("the log of %s:\n%s", name, s.output())
		}
	})
	s.configure(config)
	s.start()
	return s
}

func readUnit(t *testing.T, name string) map[string]string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../examples/systemd", name+".service"))
	must.NoError(t, err)
	unit := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok {
			unit[key] = value
		}
	}
	return unit
}

func (s *service) configure(text string) {
	s.t.Helper()
	must.NoError(s.t, os.WriteFile(s.config, []byte(text), 0o600))
}

func (s *service) start() {
	s.t.Helper()
	s.launch()
	s.await("READY=1")
}

func (s *service) launch() {
	s.t.Helper()
	log, err := os.OpenFile(s.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must.NoError(s.t, err)
	defer log.Close()
	args := strings.Fields(s.unit["ExecStart"])[1:]
	for i, arg := range args {
		if strings.HasPrefix(arg, "-config=") {
			args[i] = "-config=" + s.config
		}
	}
	cmd := s.cluster.Command(context.WithoutCancel(s.t.Context()), args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = "/", log, log
	cmd.Env = append(cmd.Env, "NOTIFY_SOCKET="+s.manager.LocalAddr().String(),
		strings.ReplaceAll(s.unit["Environment"], "%S", filepath.Join(s.cluster.Dir, "lib")))
	must.NoError(s.t, cmd.Start())
	s.cmd = cmd
}

// isRestarted reports whether systemd restarts the service after its end, which it awaits.
func (s *service) isRestarted() bool {
	s.t.Helper()
	err := s.cmd.Wait()
	code := s.cmd.ProcessState.ExitCode()
	s.cmd = nil
	return err != nil && s.unit["Restart"] == "on-failure" && !slices.Contains(strings.Fields(s.unit["RestartPreventExitStatus"]), strconv.Itoa(code))
}

// await reads what the service reports until it has this state.
func (s *service) await(state string) {
	s.t.Helper()
	must.NoError(s.t, s.manager.SetReadDeadline(time.Now().Add(wait.Scaled(time.Minute))))
	message := make([]byte, 4096)
	for {
		n, err := s.manager.Read(message)
		if err != nil {
			s.t.Fatalf("%s has not reported %s: %v", s.unit["Description"], state, err)
		}
		if slices.Contains(strings.Split(string(message[:n]), "\n"), state) {
			return
		}
	}
}

func (s *service) reload() {
	s.t.Helper()
	command := strings.ReplaceAll(s.unit["ExecReload"], "$MAINPID", strconv.Itoa(s.cmd.Process.Pid))
	if out, err := exec.Command("sh", "-c", command).CombinedOutput(); err != nil {
		s.t.Fatalf("%s: %v\n%s", command, err, out)
	}
	s.await("RELOADING=1")
	s.await("READY=1")
}

// stop stops only the main process, as with KillMode=process.
func (s *service) stop() {
	s.t.Helper()
	if s.cmd == nil {
		return
	}
	if err := s.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		s.t.Error(err)
	}
	if err := s.cmd.Wait(); err != nil {
		s.t.Errorf("stop %s: %v", s.unit["Description"], err)
	}
	s.cmd = nil
}

func (s *service) output() string {
	text, err := os.ReadFile(s.log)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// TestServices runs the units as systemd would, with reloads and restarts. Package test/install follows docs/operations/by-hand.md.
func TestServices(t *testing.T) {
	ctx := testContext(t)
	c := harness.New(binDir, t.TempDir())
	data := filepath.Join(c.Dir, "data")
	settings := fmt.Sprintf("data_dir = %q\nbootstrap = true\naddr = \"127.0.0.1:0\"\ngossip_addr = \"127.0.0.1:0\"\n", data)
	server := startService(t, c, "waypoint-server", settings)

	for _, step := range []struct{ more, logs string }{
		{"log_level = \"debug\"\nprofile = \"wan\"\n", "changed the log level: from=info to=debug"},
		{"log_levle = \"info\"\n", "all settings stay as they are: error=\"" + server.config + ":5,1: Unsupported argument"},
	} {
		server.configure(settings + step.more)
		server.reload()
		if log := server.output(); !strings.Contains(log, step.logs) {
			t.Errorf("after a reload with %q, the log does not contain %s", step.more, step.logs)
		}
	}
	server.configure(settings)
	server.stop()
	server.start() // although the file still says bootstrap

	nodes := regexp.MustCompile(`the node is ready: .*addr=(\S+) .*ca=(\S+)`).FindAllStringSubmatch(server.output(), -1)
	if len(nodes) != 2 {
		t.Fatalf("the log has %d lines about a ready node, want 2", len(nodes))
	}
	addr, ca := nodes[1][1], nodes[1][2]
	mustRun(t, c, ctx, "login", "-addr="+addr, "-ca="+ca, "-token=@"+filepath.Join(data, "admin.token"))

	token := filepath.Join(c.Dir, "runner-token")
	must.NoError(t, os.WriteFile(token, []byte(mustRun(t, c, ctx, "token", "create", "-kind=runner", "-subject=r1")), 0o600))
	runner := startService(t, c, "waypoint-runner", fmt.Sprintf("addr = %q\nca = %q\ntoken = %q\n", addr, ca, "@"+token))
	if runner.unit["KillMode"] != "process" {
		t.Error("systemd would stop the applications with the runner")
	}
	deployHello(t, c, "-remote") // later, the restarted runner destroys what the first one has deployed
	before := instances(t, c)
	runner.stop()
	runner.start()
	if after := instances(t, c); len(before) == 0 || !slices.Equal(before, after) {
		t.Errorf("instances %v before the runner's restart, %v after it", before, after)
	}
}

func TestCrashedServiceIsRestarted(t *testing.T) {
	c := harness.New(binDir, t.TempDir())
	settings := fmt.Sprintf("data_dir = %q\nbootstrap = true\naddr = \"127.0.0.1:0\"\ngossip_addr = \"127.0.0.1:0\"\n", filepath.Join(c.Dir, "data"))
	server := startService(t, c, "waypoint-server", settings)
	must.NoError(t, server.cmd.Process.Signal(syscall.SIGABRT)) // as the watchdog does
	if !server.isRestarted() {
		t.Error("a server that the watchdog has ended stays down")
	}
	for _, name := range []string{"waypoint-server", "waypoint-runner"} {
		s := *server
		s.unit = readUnit(t, name)
		s.configure("log_level = \"loud\"\n")
		if s.launch(); s.isRestarted() {
			t.Errorf("%s is restarted with invalid settings", name)
		}
	}
}

// instances returns the IDs of the attached instances.
func instances(t *testing.T, c *harness.Cluster) []string {
	t.Helper()
	list, err := c.Instances(testContext(t))
	must.NoError(t, err)
	var ids []string
	for _, i := range list {
		ids = append(ids, i.GetId())
	}
	slices.Sort(ids)
	return ids
}
