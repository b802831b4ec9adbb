package docker

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"

	"waypoint/errs"
)

// Access has the settings with which instances reach beyond their containers. A swarm knows none of them, so an app
// with this block is [standalone](../guides/deploying.md#use-devices-or-the-docker-socket): it runs as plain
// containers on the machine of its job. Most of the settings need an
// [allowance](../operations/security.md#allowances).
type Access struct {
	// Standalone makes the app standalone although it has no other setting of this block, so that other apps can name
	// it in `network_of`. The default is false.
	Standalone bool `hcl:"standalone,optional"`
	// NetworkOf names a standalone app whose network interfaces the instances use instead of their own, as for a VPN.
	// By default, each instance has its own.
	NetworkOf string `hcl:"network_of,optional"`
	// HostNetwork gives the instance the network of the machine, in which it cannot find other apps by their names.
	// The default is false.
	HostNetwork bool `hcl:"host_network,optional"`
	// HostPID lets the instances see the processes of the machine. The default is false.
	HostPID bool `hcl:"host_pid,optional"`
	// HostIPC gives the instances the shared memory of the machine. The default is false.
	HostIPC bool `hcl:"host_ipc,optional"`
	// Privileged gives the instances all capabilities and all devices of the machine. The default is false.
	Privileged bool `hcl:"privileged,optional"`
	// Devices lists devices of the machine, each as `"/dev/kvm"`, `"/dev/ttyUSB0:/dev/zigbee"` or
	// `"/dev/sda:/dev/sda:r"`. Only one version of the app at a time has them. There are none by default.
	Devices []string `hcl:"devices,optional"`
	// GPUs lists the numbers or IDs of NVIDIA GPUs, or is `["all"]`. The machine needs NVIDIA's container toolkit.
	// There are none by default.
	GPUs []string `hcl:"gpus,optional"`
	// SecurityOpt lists options of `docker run --security-opt`, such as `"apparmor=unconfined"`. There are none by
	// default.
	SecurityOpt []string `hcl:"security_opt,optional"`
}

// claimHostNetwork is the item of labelExclusive for host_network. It stands for all ports that the app may open.
const claimHostNetwork = "the network of the machine"

// devicePermissions matches what a container may do with a device: read, write and mknod.
var devicePermissions = regexp.MustCompile(`^[rwm]{1,3}$`)

// access returns the block "machine", or empty settings if the body has no such block.
func (b *Body) access() *Access { return cmp.Or(b.Machine, &Access{}) }

// isStandalone reports whether the instances are plain containers even if the engine is in a swarm.
func (a *Access) isStandalone() bool {
	sharesNamespace := a.NetworkOf != "" || a.HostNetwork || a.HostPID || a.HostIPC
	return a.Standalone || sharesNamespace || a.Privileged || len(a.Devices)+len(a.GPUs)+len(a.SecurityOpt) > 0
}

// checkAccess checks the block "machine" of an app with a name, and what it excludes in the rest of the body.
func (b *Body) checkAccess(app string) error {
	a, t := b.access(), b.tuning()
	for _, text := range a.Devices {
		if _, ok := parseDevice(text); !ok {
			return errs.New(errs.Invalid,
				`use "docker": devices: %q is not of the form "/dev/kvm" or "/dev/sda:/dev/disk:r"`, text)
		}
	}
	hasNetworks := len(b.Networks)+len(t.Segments)+len(t.InternalSegments) > 0
	hasNames := t.Hostname != "" || len(t.Aliases)+len(t.ExtraHosts)+len(t.DNS)+len(t.DNSSearch)+len(t.DNSOptions) > 0
	switch {
	case a.NetworkOf != "" && strings.EqualFold(a.NetworkOf, app):
		return errs.New(errs.Invalid, `use "docker": network_of names the app itself: name another app`)
	case a.NetworkOf != "" && (a.HostNetwork || hasNetworks || hasNames):
		return errs.New(errs.Invalid, `use "docker": network_of gives the app the networks, names and DNS of app %s: `+
			`set them there`, a.NetworkOf)
	case a.HostNetwork && hasNetworks:
		return errs.New(errs.Invalid, `use "docker": host_network excludes networks and segments: remove one of them`)
	case a.HostNetwork && *b.Replicas > 1:
		return errs.New(errs.Invalid, `use "docker": host_network allows only one instance, `+
			`because instances would open the same ports: remove replicas`)
	}
	return nil
}

// parseDevice parses an entry of Access.Devices.
func parseDevice(text string) (device container.DeviceMapping, ok bool) {
	source, rest, _ := strings.Cut(text, ":")
	target, permissions, _ := strings.Cut(rest, ":")
	device = container.DeviceMapping{
		PathOnHost:        source,
		PathInContainer:   cmp.Or(target, source),
		CgroupPermissions: cmp.Or(permissions, "rwm"),
	}
	hasPaths := path.IsAbs(source) && path.IsAbs(device.PathInContainer)
	// Labels list devices with commas.
	return device, hasPaths && !strings.Contains(text, ",") && devicePermissions.MatchString(device.CgroupPermissions)
}

// applyToContainer applies the settings, except for those about the network, to the configuration of a container.
func (a *Access) applyToContainer(host *container.HostConfig) {
	host.Privileged = a.Privileged
	host.SecurityOpt = append(host.SecurityOpt, a.SecurityOpt...)
	if a.HostPID {
		host.PidMode = "host"
	}
	if a.HostIPC {
		host.IpcMode = container.IPCModeHost
	}
	for _, text := range a.Devices {
		device, _ := parseDevice(text) // checkAccess has refused invalid entries.
		host.Devices = append(host.Devices, device)
	}
	if len(a.GPUs) > 0 {
		request := container.DeviceRequest{DeviceIDs: a.GPUs, Capabilities: [][]string{{"gpu"}}}
		if slices.Contains(a.GPUs, "all") {
			request.DeviceIDs = nil
			request.Count = -1
		}
		host.DeviceRequests = []container.DeviceRequest{request}
	}
}

// exclusive returns, in the form of labelExclusive, what two versions of the app cannot be expected to share.
func (a *Access) exclusive() (all []string) {
	for _, text := range a.Devices {
		device, _ := parseDevice(text)
		all = append(all, "device "+device.PathOnHost)
	}
	if a.HostNetwork {
		all = append(all, claimHostNetwork)
	}
	return all
}
