//go:build faults

package docker

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/internal/wait"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/swarm"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// podmanScript serves Podman's API at the socket $1, with all of its files in memory.
const podmanScript = `set -e
ip link set lo up
for dir in /run /var/lib /var/tmp /dev/shm; do mount -t tmpfs tmpfs $dir; done
export CONTAINERS_CONF=/run/containers.conf
cat >$CONTAINERS_CONF <<END
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
[containers]
log_driver = "k8s-file"
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
[network]
network_backend = "netavark"
network_config_dir = "/run/networks"
END
podman --storage-driver=overlay system service --time=0 "unix://$1"`

// usePodman makes the real Podman the engine of the test, in namespaces that end with it.
func usePodman(b *fixture) {
	b.Helper()
	dir, err := dockerd.Dir()
	must.NoError(b, err)
	socket, archive := filepath.Join(dir, "podman"), filepath.Join(b.TempDir(), "busybox.tar")
	dockerd.Docker(b, "save", "--output="+archive, "busybox")
	cmd := exec.Command("unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", podmanScript, "sh", socket)
	cmd.Stderr = b.Output()
	must.NoError(b, cmd.Start())
	b.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	b.Setenv("DOCKER_HOST", "unix://"+socket)
	wait.For(b.T, timeout, "Podman", func() bool { return exec.Command("docker", "version").Run() == nil })
	dockerd.Docker(b, "load", "--input="+archive)
}

func TestPodman(t *testing.T) {
	b := newFixture(t)
	usePodman(b)
	if state, err := (swarm.Docker{}).State(t.Context()); err != nil || !strings.Contains(state.Unfit, "Podman") {
		t.Errorf("the state of its swarm is %+v, %v", state, err)
	}
	built := b.build(forever, nil)
	settings := func(body *Body) {
		body.Volumes, body.ScratchPath, body.Resources = []string{"data:/data"}, []string{"/scratch"}, map[string]string{"memory": "64MB", "cpu": "0.5"}
	}
	first, _ := b.deploy(b.request(built, settings))
	dockerd.Docker(t, "exec", b.containers(first.ID)[0].ID, "touch", "/data/kept")
	second, made := b.deploy(b.request(built, settings))
	if !made.Replaced || b.states(first)["running"] != 0 {
		t.Errorf("two versions write to the volume:\n%s", b.output.String())
	}
	must.NoError(t, Platform{}.Scale(t.Context(), &plugin.ScaleRequest{Deployment: second, Instances: 2, Output: &b.output}))
	b.awaitRunning(second, 2)
	for _, c := range b.containers(second.ID) {
		dockerd.Docker(t, "exec", c.ID, "sh", "-ec", "test -e /data/kept; grep -q waypoint-entry /proc/1/comm; grep -q /scratch /proc/mounts; nslookup -type=a web.dns.podman")
	}
	b.destroy(first)
	b.destroy(second)
	dockerd.Docker(t, "volume", "rm", dockerd.Docker(t, "volume", "ls", "--quiet", "--filter=label="+engine.LabelProject))
	b.nothingLeft()
}
