// Package dockerd gives tests a Docker engine: the one in DOCKER_HOST, or one that it starts. That one
// and the tests themselves run in namespaces of their own. So they neither see nor disturb another
// engine of the machine, and everything ends with them: containers, mounts and networks.
//
// Starting an engine needs Linux, root and what scripts/setup installs.
package dockerd

import (
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"waypoint/internal/need"
)

const (
	envHost = "DOCKER_HOST"
	envDir  = "WAYPOINT_TEST_DOCKERD" // inside of the namespaces: the directory for the engine

	cgroupRoot = "/sys/fs/cgroup"
)

//go:embed start.sh
var startScript string

// Main runs the tests of a package, with m.Run or a function that calls it, and returns the
// exit code for the process. If they cannot have an engine, it runs them all the same.
func Main(run func() int) int {
	if slices.ContainsFunc(os.Args, func(arg string) bool { return strings.HasPrefix(arg, "-test.fuzz=") }) {
		return run() // the workers are this program again, and fuzz targets need no engine
	}
	if canIsolate() {
		return isolate(os.Args[1:], os.Stdout, os.Stderr)
	}
	dir := os.Getenv(envDir)
	if dir == "" {
		return run()
	}
	first := filepath.Join(dir, "bin") // another docker earlier in PATH may lack BuildKit
	err := errors.Join(
		os.Setenv(envHost, "unix://"+filepath.Join(dir, "socket")),
		os.Mkdir(first, 0o755),
		os.Symlink("/usr/bin/docker", filepath.Join(first, "docker")),
		os.Setenv("PATH", first+":"+os.Getenv("PATH")),
	)
	code := 1
	if err == nil {
		code = run()
		err = stop(dir)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "Docker engine for tests:", err)
		return 1
	}
	return code
}

// canIsolate reports whether this process needs namespaces for an engine, and can make them.
func canIsolate() bool {
	return os.Getenv(envDir) == "" && os.Getenv(envHost) == "" && need.MayUseRoot() && runtime.GOOS == "linux"
}

// isolate runs this program again in new namespaces, and returns its exit code. The kernel ends all
// of their processes when this one ends, however that happens.
func isolate(args []string, stdout, stderr io.Writer) int {
	dir, err := os.MkdirTemp("", "waypoint-dockerd-")
	if err == nil {
		defer os.Remove(dir) // what is in it exists only in the namespaces
		defer removeCgroups(cgroupRoot, filepath.Base(dir))
		err = runIsolated(dir, args, stdout, stderr)
	}
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return exit.ExitCode()
	}
	if err != nil {
		fmt.Fprintln(stderr, "run the tests in new namespaces:", err)
		return 1
	}
	return 0
}

func runIsolated(dir string, args []string, stdout, stderr io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	// The shell collects the processes whose parents have ended.
	const script = `ip link set lo up && mount -t tmpfs tmpfs "$` + envDir + `" && "$@"; exit $?`
	args = append([]string{
		"--pdeathsig=KILL", "unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", script, "sh", self,
	}, args...)
	cmd := exec.Command("setpriv", args...)
	cmd.Env = append(os.Environ(), envDir+"="+dir)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, stdout, stderr
	runtime.LockOSThread() // the signal comes when the thread ends that has started the process
	defer runtime.UnlockOSThread()
	return cmd.Run()
}

// removeCgroups removes the control groups of containers, which outlive an engine that was killed. It reads no group of
// another engine, since those come and go meanwhile. A group that stays behind is no fault of the tests.
func removeCgroups(root, name string) {
	ofControllers, _ := filepath.Glob(filepath.Join(root, "*", name)) // Version 1 has a hierarchy for each controller.
	for _, group := range append(ofControllers, filepath.Join(root, name)) {
		removeCgroup(group)
	}
}

// removeCgroup removes a group and the groups below it. Their files go with them.
func removeCgroup(group string) {
	entries, _ := os.ReadDir(group)
	for _, entry := range entries {
		if entry.IsDir() {
			removeCgroup(filepath.Join(group, entry.Name()))
		}
	}
	_ = os.Remove(group)
}

// Dir returns a directory in memory that ends with the process, for engines that the caller starts in namespaces
// of their own. It is an error if Main has not called the caller in new namespaces.
func Dir() (string, error) {
	dir := os.Getenv(envDir)
	if dir == "" {
		return "", errors.New("this needs new namespaces: run it as root on Linux")
	}
	return dir, nil
}

// StartScript returns a script for bash that starts an engine in the directory $1 and in DOCKER_HOST, unless it
// runs, and gives it the image "busybox".
func StartScript() string { return startScript }

// Start starts the engine in DOCKER_HOST, unless it runs, and gives it the image "busybox".
func Start() error {
	dir := os.Getenv(envDir)
	if dir == "" && os.Getenv(envHost) == "" {
		return errors.New("this needs a Docker engine: run it as root on Linux, or set DOCKER_HOST")
	}
	if out, err := exec.Command("bash", "-c", startScript, "bash", dir).CombinedOutput(); err != nil {
		return fmt.Errorf("start the Docker engine: %w\n%s", err, out)
	}
	return nil
}

// Need starts the engine for a test. Package need decides what becomes of a test that cannot have one.
func Need(t testing.TB) {
	t.Helper()
	need.That(t, "root or DOCKER_HOST, for a Docker engine", os.Getenv(envHost) != "")
	if err := Start(); err != nil {
		t.Fatal(err)
	}
}

// Docker calls the Docker CLI and returns what it prints, without the space around it.
func Docker(t testing.TB, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command("docker", args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("docker %s: %v\n%s", strings.Join(args, " "), err, stderr.String())
	}
	return strings.TrimSpace(string(out))
}

// Addr returns an IP address, not a loopback one, that tests can listen on and containers can reach.
func Addr(t testing.TB) string {
	t.Helper()
	name := Docker(t, "network", "inspect", "bridge", `--format={{index .Options "com.docker.network.bridge.name"}}`)
	bridge, err := net.InterfaceByName(name) // the engine names the gateway only once there was a container
	if err != nil {
		t.Fatalf("find the engine's bridge %s: %v", name, err)
	}
	addrs, err := bridge.Addrs()
	if err != nil || len(addrs) == 0 {
		t.Fatalf("the engine's bridge %s has no address: %v", name, err)
	}
	return addrs[0].(*net.IPNet).IP.String()
}

// stop ends the engine in a directory, if there is one, after it has removed its containers.
func stop(dir string) error {
	pid, err := os.ReadFile(filepath.Join(dir, "pid"))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	const script = `docker ps --all --quiet | xargs --no-run-if-empty docker rm --force >/dev/null && kill "$1" && while kill -0 "$1" 2>/dev/null; do sleep 0.1; done`
	out, err := exec.Command("timeout", "30", "bash", "-c", script, "bash", strings.TrimSpace(string(pid))).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}
