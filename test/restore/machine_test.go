//go:build linux

package restore

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"waypoint/api/machinepb"
	"waypoint/internal/token"
	"waypoint/machine/btrfs"
	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// machineName is also the name that package harness gives to the first server.
const machineName = "n1"

// isolate gives all processes that the calling goroutine starts a host name and a /run of their own. So the machine
// service finds only the test's Docker engine. Call it before that engine starts.
func isolate(t *testing.T) {
	engineDir, err := dockerd.Dir()
	if err != nil {
		t.Skip(err)
	}
	runtime.LockOSThread() // The namespace belongs to the thread, which ends with the test.
	must.NoError(t, syscall.Unshare(syscall.CLONE_NEWUTS))
	must.NoError(t, syscall.Sethostname([]byte(machineName)))
	must.NoError(t, syscall.Mount("tmpfs", "/run", "tmpfs", 0, ""))
	must.NoError(t, syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_SHARED, ""))
	must.NoError(t, os.Symlink(filepath.Join(engineDir, "socket"), "/run/docker.sock"))
	must.NoError(t, os.Symlink(filepath.Join(engineDir, "pid"), "/run/docker.pid"))
}

// startMachine starts what "waypoint machine init" would: a server, a machine service, and a runner with a swarm. New
// volumes have copies.
func startMachine(t *testing.T) shop {
	isolate(t)
	return startMachineOf(t, binDir)
}

// startMachineOf is startMachine with the programs of any release, for a test that is isolated already.
func startMachineOf(t *testing.T, programs string) shop {
	store := mountStore(t)
	s := newShop(t, programs)
	s.volumeDir = store
	must.NoError(t, s.cluster.Start(t.Context(), 1))
	s.startDaemon("machine", "agent", "-addr="+s.cluster.Nodes[0].Addr, "-ca="+s.cluster.CA, "-token="+s.registerMachine(),
		"-data-dir="+filepath.Join(s.cluster.Dir, "machine"), "-volume-dir="+store)
	s.startDaemon("runner", "agent", "-swarm")
	s.output("machine", "settings", "-remote", "-volume-copies=3")
	dockerd.NeedImage(t, dockerd.Patroni())
	s.awaitJSON("SWARM_ROLE_MANAGER", "runner", "list")
	s.awaitJSON(`"showsSubpaths"`, "machine", "list") // The machine has reported its store.
	return s
}

// mountStore returns the directory of an empty btrfs.
func mountStore(t *testing.T) string {
	if err := btrfs.Supported(); err != nil {
		t.Skipf("this test needs btrfs: %v", err)
	}
	dir := t.TempDir()
	const script = `cd "$0"; truncate --size=12G image; mkfs.btrfs --quiet image; mkdir store; mount -o loop image store`
	if out, err := exec.Command("sh", "-ec", script, dir).CombinedOutput(); err != nil {
		t.Fatalf("make a btrfs: %v\n%s", err, out)
	}
	store := filepath.Join(dir, "store")
	t.Cleanup(func() { must.NoError(t, syscall.Unmount(store, syscall.MNT_DETACH)) })
	return store
}

// registerMachine returns the token of the machine service.
func (s shop) registerMachine() string {
	admin, err := s.cluster.Dial(0)
	must.NoError(s, err)
	defer admin.Close()
	addr, secret := dockerd.Addr(s), token.New()
	reply, err := machinepb.NewMachineServiceClient(admin.Conn()).Register(s.Context(), &machinepb.RegisterRequest{
		Machine: &machinepb.Machine{
			Name:        machineName,
			Server:      machineName,
			SystemId:    strings.Repeat("1", 32),
			Ssh:         "root@" + machineName,
			Addr:        addr,
			PublicAddrs: []string{addr},
		},
		SecretHash: secret.Hash(),
	})
	must.NoError(s, err)
	return secret.Text(reply.GetMachine().GetTokenId())
}

// awaitJSON repeats a command with -json until it succeeds and prints a text.
func (s shop) awaitJSON(want string, args ...string) {
	s.Helper()
	must.NoError(s, harness.Until(s.Context(), patience, func() error {
		printed, err := s.cluster.Run(s.Context(), append(args, "-json")...)
		if err == nil && !strings.Contains(printed, want) {
			return fmt.Errorf("%s is missing in %s", want, printed)
		}
		return err
	}))
}
