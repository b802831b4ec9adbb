package netns

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/internal/need"
	"waypoint/internal/task"
	"waypoint/test/must"
)

// Namespace is a network namespace that leads nowhere but to others of the same test.
type Namespace struct {
	t    *testing.T
	file *os.File
}

// New returns an empty namespace. It skips the test if it lacks root or programs.
func New(t *testing.T) *Namespace {
	t.Helper()
	hasPrograms := exec.Command("sh", "-c", "PATH=$PATH:/usr/sbin:/sbin; command -v ip && command -v nft").Run() == nil
	need.Root(t)
	need.That(t, "the programs ip and nft", hasPrograms)
	n := &Namespace{t: t}
	must.NoError(t, onOwnThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		n.file, err = os.Open("/proc/thread-self/ns/net")
		return err
	}))
	t.Cleanup(func() { n.file.Close() })
	return n
}

// onOwnThread calls fn on a thread that nothing else ever uses, so fn may change the thread's namespaces.
func onOwnThread(fn func() error) error {
	var err error
	var thread task.WaitGroup
	thread.Go(func() {
		runtime.LockOSThread()
		err = fn()
	})
	thread.Wait()
	return err
}

// Do calls fn in the namespace. The sockets and processes that fn creates stay there.
func (n *Namespace) Do(fn func() error) error {
	return onOwnThread(func() error {
		if err := unix.Setns(int(n.file.Fd()), unix.CLONE_NEWNET); err != nil {
			return err
		}
		return fn()
	})
}

// Sh runs a script in the namespace, and returns its output.
func (n *Namespace) Sh(format string, args ...any) string {
	n.t.Helper()
	script := fmt.Sprintf(format, args...)
	var output []byte
	err := n.Do(func() (err error) {
		output, err = exec.Command("sh", "-ec", "PATH=$PATH:/usr/sbin:/sbin; "+script).CombinedOutput()
		return err
	})
	if err != nil {
		n.t.Fatalf("%s: %v\n%s", script, err, output)
	}
	return string(output)
}

// Plug connects the interface eth0 of another namespace to a new interface of this one.
func (n *Namespace) Plug(name string, other *Namespace) {
	n.t.Helper()
	n.Sh("ip link add %s up type veth peer name eth0 netns %s", name, other.Path())
}

// Path returns a file that refers to the namespace, also for other processes.
func (n *Namespace) Path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), n.file.Fd()) }

// Share starts a process in the namespace that has a socket open too, as the app of a container would.
func (n *Namespace) Share(socket syscall.RawConn) {
	n.t.Helper()
	var fd int
	var err error
	must.NoError(n.t, socket.Control(func(own uintptr) { fd, err = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) }))
	must.NoError(n.t, err)
	file := os.NewFile(uintptr(fd), "socket")
	defer file.Close()
	cmd := exec.Command("cat")
	cmd.ExtraFiles = []*os.File{file}
	input, err := cmd.StdinPipe()
	must.NoError(n.t, err)
	must.NoError(n.t, n.Do(cmd.Start))
	n.t.Cleanup(func() {
		input.Close()
		must.NoError(n.t, cmd.Wait())
	})
}
