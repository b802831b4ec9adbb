// Package machines gives tests several machines on one network, each with a Docker engine that has the image
// "busybox". A machine has its own network, processes, mounts and host name, and shares the files of this one,
// except /run. A test can switch it off at any time: everything in it ends, and no other machine gets a packet
// that says so. All machines end with the test's process, however that ends. A Swarm is Waypoint on them.
//
// Starting them needs Linux, root and what scripts/setup installs.
package machines

import (
	"bufio"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"waypoint/test/dockerd"
)

// network is where the machines are, at 10.78.0.1 and so on. The test's own process is at 10.78.0.254.
const network = "10.78.0."

//go:embed boot.sh
var bootScript string

// Machine runs until Kill.
type Machine struct {
	Name string // its host name, "n1" for the first one

	addr  string
	dir   string
	cmd   *exec.Cmd
	stdin io.Closer // the machine runs until this is closed

	runner *os.Process // the last one that Swarm.StartRunner has started
}

// Main runs the tests of a package, or another program, where it can start machines, and returns the exit code
// for the process.
func Main(run func() int) int {
	if err := os.Unsetenv("DOCKER_HOST"); err != nil { // each machine has its own engine
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return dockerd.Main(func() int {
		if err := os.Setenv("DOCKER_HOST", "unix:///run/docker.sock"); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return run()
	})
}

// Start starts n machines, at most 253, at the same time. Main must have called the caller. If one fails, none runs.
func Start(ctx context.Context, n int) ([]*Machine, error) {
	dir, err := dockerd.Dir()
	if err == nil {
		dir, err = os.MkdirTemp(dir, "m") // paths of sockets must be short
	}
	if err != nil {
		return nil, err
	}
	// Without an address of its own, the bridge gets another one when a machine is lost.
	const script = `ip link show machines >/dev/null 2>&1 || { ip link add machines address 02:00:0a:4e:00:fe type bridge && ip address add "$1" dev machines && ip link set machines up; }`
	if out, err := exec.CommandContext(ctx, "sh", "-c", script, "sh", network+"254/24").CombinedOutput(); err != nil {
		return nil, fmt.Errorf("create the network of the machines: %w: %s", err, out)
	}
	all := make([]*Machine, n)
	for i := range all {
		name := fmt.Sprintf("n%d", i+1)
		all[i] = &Machine{Name: name, addr: fmt.Sprint(network, i+1), dir: filepath.Join(dir, name)}
		if err := all[i].newDisk(); err != nil {
			return nil, err
		}
	}
	if err := together(all, (*Machine).Boot); err != nil {
		return nil, errors.Join(err, Stop(all))
	}
	return all, nil
}

// together calls do for all elements at the same time, and waits for the calls.
func together[T any](all []T, do func(T) error) error {
	failed := make([]error, len(all))
	var calls sync.WaitGroup
	for i, one := range all {
		calls.Go(func() { failed[i] = do(one) })
	}
	calls.Wait()
	return errors.Join(failed...)
}

// Stop switches machines off.
func Stop(all []*Machine) error {
	var failed []error
	for _, m := range all {
		failed = append(failed, m.Kill())
	}
	return errors.Join(failed...)
}

// Running reports whether the machine is on.
func (m *Machine) Running() bool { return m.cmd != nil }

// Boot switches on a machine that is off, and returns when its engine runs.
func (m *Machine) Boot() error {
	cmd := exec.Command("unshare", "--net", "--mount", "--uts", "bash", "-c", bootScript, "bash", m.Name, m.addr, m.dir, dockerd.StartScript())
	var output, stderr strings.Builder
	cmd.Stderr = &stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	lines := bufio.NewScanner(stdout)
	for lines.Scan() {
		if lines.Text() == "ready" {
			m.cmd, m.stdin = cmd, stdin
			return nil
		}
		fmt.Fprintln(&output, lines.Text())
	}
	return fmt.Errorf("start machine %s: %w\n%s", m.Name, errors.Join(lines.Err(), cmd.Wait()), output.String()+stderr.String())
}

// Kill switches the machine off, unless it is off, and waits until nothing runs there. First it loses its network, so
// that its processes cannot close their connections.
func (m *Machine) Kill() error {
	if m.cmd == nil {
		return nil
	}
	out, err := exec.Command("ip", "link", "delete", m.Name).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("disconnect machine %s: %w: %s", m.Name, err, out)
	}
	err = errors.Join(err, m.stdin.Close())
	_ = m.cmd.Wait() // its first process ends because of its input, and the kernel kills the others
	m.cmd = nil
	return err
}

// Replace gives a machine that is off a new disk for its Docker engine.
func (m *Machine) Replace() error {
	if m.cmd != nil {
		return fmt.Errorf("machine %s is on", m.Name)
	}
	return m.newDisk()
}

// Addr returns the machine's IP address.
func (m *Machine) Addr() string { return m.addr }

// Dial opens a connection to a machine, from outside of all.
func (m *Machine) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
}

// Enter makes a command that is not started yet run in the machine. Its process waits there for another one, the
// command's own: send signals to the process group. Canceling the command's context does so.
func (m *Machine) Enter(cmd *exec.Cmd) {
	dir, err := filepath.Abs(cmd.Dir)
	if err == nil {
		err = cmd.Err
	}
	if err == nil && m.cmd == nil {
		err = fmt.Errorf("machine %s is off", m.Name)
	}
	nsenter, lookErr := exec.LookPath("nsenter")
	if cmd.Err = errors.Join(err, lookErr); cmd.Err != nil {
		return
	}
	pid := m.cmd.Process.Pid
	cmd.Args = append([]string{nsenter, fmt.Sprintf("--target=%d", pid), "--net", "--mount", "--uts",
		fmt.Sprintf("--pid=/proc/%d/ns/pid_for_children", pid), "--", "env", "--chdir=" + dir, "--", cmd.Path}, cmd.Args[1:]...)
	cmd.Path = nsenter
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Setpgid = true
	if cmd.Cancel != nil { // the command has a context
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	}
}

// Docker calls the Docker CLI in the machine and returns what it prints, without the space around it.
func (m *Machine) Docker(ctx context.Context, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "docker", args...)
	cmd.Stderr = &stderr
	m.Enter(cmd)
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: docker %s: %w: %s", m.Name, strings.Join(args, " "), err, stderr.String())
	}
	return strings.TrimSpace(string(out)), err
}

// Load gives an image to the machine's engine, unless that has it. The image is still there after Kill.
func (m *Machine) Load(ctx context.Context, image dockerd.Image) error {
	cmd := image.Command(ctx)
	m.Enter(cmd)
	return m.run(cmd, "make the image "+string(image))
}
