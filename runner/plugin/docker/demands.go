package docker

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/go-units"

	"waypoint/internal/allowance"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/storage"
)

// containedCapabilities lists the capabilities that Docker gives anyway, and those whose effect ends at a container's
// namespaces or limits. All others need an allowance, including any that a later kernel adds.
const containedCapabilities = "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE NET_RAW " +
	"SETFCAP SETGID SETPCAP SETUID SYS_CHROOT " +
	"IPC_LOCK IPC_OWNER LEASE NET_ADMIN NET_BROADCAST SYS_NICE SYS_PTRACE SYS_RESOURCE"

// Demands implements plugin.Demander.
func (b *Body) Demands(app plugin.App) plugin.Demands {
	a := b.access()
	d := plugin.Demands{Placement: b.Placement, Standalone: a.isStandalone(), Mounts: b.describeMounts()}
	if app.PreviewLimits == nil { // A pull request must not decide where the volumes of production go.
		d.Memory = b.reservedMemory()
	}
	need := func(isSet bool, name, setting string) {
		if isSet {
			d.Powers = append(d.Powers, plugin.Power{Allowance: name, Setting: setting})
		}
	}
	for _, text := range b.Binds {
		source, _, _ := strings.Cut(text, ":")
		need(storage.ExposesEngine(app, source), allowance.DockerSocket,
			"the Docker socket through its bind of "+source)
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

// describeMounts returns Demands.Mounts.
func (b *Body) describeMounts() (all []string) {
	add := func(kind string, mounts []string) {
		for _, text := range mounts {
			source, rest, _ := strings.Cut(text, ":")
			target, options, _ := strings.Cut(rest, ":")
			described := fmt.Sprintf("%s %s at %s", kind, source, target)
			if slices.Contains(strings.Split(options, ","), "ro") {
				described += ", read-only"
			}
			all = append(all, described)
		}
	}
	add("the machine's path", b.Binds)
	add("the external volume", b.ExternalVolumes)
	add("the volume", b.Volumes)
	return all
}

// reservedMemory returns the bytes of MemoryReservation, or 0 if that is no size.
func (b *Body) reservedMemory() uint64 {
	size, err := units.RAMInBytes(b.MemoryReservation)
	if err != nil || size < 0 {
		return 0
	}
	return uint64(size)
}

// reachesMachine reports whether a capability has an effect outside of its container.
func reachesMachine(capability string) bool {
	plain := strings.TrimPrefix(strings.ToUpper(capability), "CAP_")
	return !slices.Contains(strings.Fields(containedCapabilities), plain)
}
