package docker

import (
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"waypoint/internal/allowance"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// containedCapabilities lists the capabilities that Docker gives anyway, and those whose effect ends at a container's
// namespaces or limits. All others need an allowance, including any that a later kernel adds.
const containedCapabilities = "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE NET_RAW " +
	"SETFCAP SETGID SETPCAP SETUID SYS_CHROOT " +
	"IPC_LOCK IPC_OWNER LEASE NET_ADMIN NET_BROADCAST SYS_NICE SYS_PTRACE SYS_RESOURCE"

// rootlessDirectory matches the directories that contain the socket of a user's own engine.
var rootlessDirectory = regexp.MustCompile(`^(/var)?/run/user(/[^/]+(/podman)?)?$`)

// Demands implements plugin.Demander.
func (b *Body) Demands(app plugin.App) plugin.Demands {
	a := b.access()
	d := plugin.Demands{Placement: b.Placement, Standalone: a.isStandalone()}
	need := func(isSet bool, name, setting string) {
		if isSet {
			d.Powers = append(d.Powers, plugin.Power{Allowance: name, Setting: setting})
		}
	}
	for _, text := range b.Binds {
		source, _, _ := strings.Cut(text, ":")
		need(exposesEngine(app, source), allowance.DockerSocket, "the Docker socket through its bind of "+source)
	}
	for _, name := range b.tuning().CapAdd {
		need(reachesMachine(name), allowance.Capabilities, "the capability "+name)
	}
	need(len(a.SecurityOpt) > 0, allowance.Capabilities, "security_opt")
	for _, text := range a.Devices {
		source, _, _ := strings.Cut(text, ":")
		need(true, allowance.Devices, "the device "+source)
	}
	need(len(a.GPUs) > 0, allowance.Devices, "GPUs")
	need(a.HostNetwork, allowance.HostNetwork, "the machine's network")
	need(a.Privileged, allowance.Privileged, "privileged containers")
	need(a.HostPID, allowance.Privileged, "the machine's processes")
	need(a.HostIPC, allowance.Privileged, "the machine's shared memory")
	return d
}

// reachesMachine reports whether a capability has an effect outside of its container.
func reachesMachine(capability string) bool {
	plain := strings.TrimPrefix(strings.ToUpper(capability), "CAP_")
	return !slices.Contains(strings.Fields(containedCapabilities), plain)
}

// exposesEngine reports whether the source of a bind is the socket of a container engine, or a directory that contains
// one. It makes no difference whether the bind is read-only, because that does not keep a socket from taking commands.
// The path counts both as it is written and as this machine resolves it, because other machines have other links.
func exposesEngine(app plugin.App, source string) bool {
	if !path.IsAbs(source) && !filepath.IsAbs(source) {
		source = filepath.Join(app.Dir, source)
	}
	sockets := []string{engine.SocketPath(), canonicalPath(engine.SocketPath())}
	for _, dir := range []string{"/run", "/var/run"} {
		sockets = append(sockets, dir+"/docker.sock", dir+"/podman/podman.sock", dir+"/containerd/containerd.sock",
			dir+"/docker/containerd/containerd.sock")
	}
	exposes := func(source string) bool {
		source = path.Clean(filepath.ToSlash(source))
		contains := func(socket string) bool { return socket != "" && isWithin(source, socket) }
		isSocket := slices.Contains([]string{"docker.sock", "podman.sock", "containerd.sock"}, path.Base(source))
		return isSocket || rootlessDirectory.MatchString(source) || slices.ContainsFunc(sockets, contains)
	}
	return exposes(source) || exposes(canonicalPath(source))
}
