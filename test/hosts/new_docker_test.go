//go:build hosts

package hosts

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
)

// replaceDocker gives a machine the programs of an archive in its input, and containerd's image store, as a new
// installation of Docker 29 has it. That store cannot be in an overlay, which the root of a lab's machine is.
const replaceDocker = `set -e
	docker save --output=/var/tmp/images.tar busybox php:8.2-apache
	systemctl stop docker.socket docker.service containerd.service
	tar --extract --keep-directory-symlink --directory=/
	rm -r /var/lib/docker/*
	mkdir -p /var/lib/docker/disk-of-containerd /var/lib/containerd /etc/docker
	echo '/var/lib/docker/disk-of-containerd /var/lib/containerd none bind' >>/etc/fstab
	systemctl daemon-reload
	mount /var/lib/containerd
	echo '{"features": {"containerd-snapshotter": true}}' >/etc/docker/daemon.json
	systemctl start docker.service
	docker load --input=/var/tmp/images.tar`

func TestInitWithNewDockerAndContainerdsStore(t *testing.T) {
	l := Start(t, Ready)
	for _, m := range l.Machines {
		installNewDocker(t, m)
	}
	l.Init()
	for _, m := range l.Machines {
		wantNewDocker(t, m)
	}

	app := deployNotes(l, "notes", "", "")
	verify := visitAll(l, app)
	before := awaitVolumes(l, app.project, isWhole)
	image := imageOfNotes(t, l.Machine(before.GetWriter()))
	// Only one machine has built the image, so at least two have pulled it from the cluster.
	for _, name := range before.GetConfirmers() {
		moveTo(l, app.project, name)
		awaitWrites(l, app)
		if got := imageOfNotes(t, l.Machine(name)); got != image {
			t.Errorf("machine %s runs the image %s, but machine %s has run %s", name, got, before.GetWriter(), image)
		}
	}
	verify()
	l.Waypoint("machine", "check")

	t.Log("An image that has just been built outlives a power cut.")
	a := l.Machine("a")
	a.Run(`printf 'FROM busybox\nRUN echo whole >/built\n' | docker build --network=none --tag=built -`)
	must.NoError(t, harness.Pause(t.Context(), 10*time.Second)) // The kernel would write the files after half a minute.
	l.PowerOff("a")
	l.PowerOn("a")
	wantAll(t, a.Run("docker run --rm --network=none built cat /built"), "whole")
}

// installNewDocker replaces a machine's Docker by the one that test/current/setup-docker has unpacked.
func installNewDocker(t *testing.T, m *Machine) {
	t.Helper()
	unpacked := cached("../new-docker")
	if _, err := os.Stat(unpacked + ".made"); err != nil {
		t.Fatalf("run test/current/setup-docker, and try again: %v", err)
	}
	pack := exec.CommandContext(t.Context(), "tar", "--create", "--directory="+unpacked,
		"usr/bin", "usr/sbin", "usr/libexec", "usr/lib/systemd")
	archive, err := pack.StdoutPipe()
	must.NoError(t, err)
	must.NoError(t, pack.Start())
	replace := m.Command(replaceDocker)
	replace.Stdin = archive
	_, err = Output(replace)
	must.NoError(t, err)
	must.NoError(t, pack.Wait())
}

func wantNewDocker(t *testing.T, m *Machine) {
	t.Helper()
	info := m.Run("docker info --format='{{.ServerVersion}} {{.DriverStatus}} {{.Swarm.LocalNodeState}}'")
	t.Logf("machine %s has Docker %s", m.Name, info)
	var major int
	_, err := fmt.Sscanf(info, "%d.", &major)
	if err != nil || major < 28 {
		t.Fatalf("machine %s needs Docker 28 or later", m.Name)
	}
	wantAll(t, info, "io.containerd.snapshotter.v1", " active")
}

// imageOfNotes returns the ID of the image with which a machine runs the app "notes".
func imageOfNotes(t *testing.T, m *Machine) string {
	t.Helper()
	return m.Run(`set -e
		container=$(docker ps --quiet --latest --filter=status=running --filter=label=waypoint.app=notes)
		docker container inspect --format={{.Image}} "$container"`)
}
