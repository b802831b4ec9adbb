package projectfile

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2"

	"waypoint/api/deploymentpb"
	"waypoint/internal/hclfile"
)

// portBlock publishes a TCP or UDP port of the app, once an admin has opened that port for apps. The label of the block
// is the name of the port. See [TCP and UDP ports](../guides/sites.md#publish-a-tcp-or-udp-port).
type portBlock struct {
	Name      string    `hcl:"name,label"`
	NameRange hcl.Range `hcl:"name,label_range"`
	// Target is the port on which the app listens in its instances.
	Target      int       `hcl:"target"`
	TargetRange hcl.Range `hcl:"target,attr_value_range"`
	// Published is the port to which clients connect. The default is the value of `target`.
	Published      *int      `hcl:"published,optional"`
	PublishedRange hcl.Range `hcl:"published,attr_value_range"`
	// Protocol is `"tcp"`, the default, or `"udp"`. Every server takes TCP for the app. A UDP port is published only on
	// the machines on which the app's instances run.
	Protocol      string    `hcl:"protocol,optional"`
	ProtocolRange hcl.Range `hcl:"protocol,attr_value_range"`
	// ProxyProtocol begins each TCP connection with a header of the PROXY protocol, version 2, which tells the app the
	// client's address. The default is false.
	ProxyProtocol bool `hcl:"proxy_protocol,optional"`
	// Allow lists the networks and addresses from which TCP clients must come, such as `"10.0.0.0/8"`. By default,
	// all addresses are allowed.
	Allow      []string  `hcl:"allow,optional"`
	AllowRange hcl.Range `hcl:"allow,attr_value_range"`
	// Enabled can be set to false to leave the port out, as in `workspace.name == "default"`. The default is true.
	Enabled *bool `hcl:"enabled,optional"`
}

// applyPorts adds ports to an app. The block of a workspace replaces the app's block with the same name.
func (a *App) applyPorts(blocks []portBlock) hcl.Diagnostics {
	if len(blocks) > deploymentpb.MaxPorts {
		return tooManyPorts(blocks[deploymentpb.MaxPorts].NameRange)
	}
	var diags hcl.Diagnostics
	for i, block := range blocks {
		if slices.ContainsFunc(blocks[:i], func(other portBlock) bool { return other.Name == block.Name }) {
			diags = append(diags, hclfile.Invalid(block.NameRange, "Duplicate port",
				"The app already has a port "+strconv.Quote(block.Name)+"."))
		}
		a.Ports = slices.DeleteFunc(a.Ports, func(old *deploymentpb.PortSpec) bool { return old.Name == block.Name })
		spec, d := block.spec()
		diags = append(diags, d...)
		if block.Enabled == nil || *block.Enabled {
			a.Ports = append(a.Ports, spec)
		}
	}
	return diags
}

func tooManyPorts(at hcl.Range) hcl.Diagnostics {
	return hcl.Diagnostics{hclfile.Invalid(at, "Too many ports",
		fmt.Sprintf("An app can have at most %d.", deploymentpb.MaxPorts))}
}

// checkPorts checks the ports that an app has in the end.
func (a *App) checkPorts(at hcl.Range) hcl.Diagnostics {
	if len(a.Ports) > deploymentpb.MaxPorts {
		return tooManyPorts(at)
	}
	for i, port := range a.Ports {
		if first := slices.IndexFunc(a.Ports[:i], port.Collides); first >= 0 {
			return hcl.Diagnostics{hclfile.Invalid(at, "Port published twice", fmt.Sprintf(
				"The ports %q and %q both publish %s.", a.Ports[first].GetName(), port.GetName(), port.Label()))}
		}
		if a.NoEntrypoint && port.GetProtocol() == deploymentpb.TCP {
			return hcl.Diagnostics{hclfile.Invalid(at, "TCP port without the entrypoint",
				"Servers reach the app through the entrypoint. Remove disable_entrypoint, or the app's TCP ports.")}
		}
	}
	return nil
}

func (b *portBlock) spec() (*deploymentpb.PortSpec, hcl.Diagnostics) {
	diags := checkName(b.Name, "port", b.NameRange)
	number := func(value int, at hcl.Range) uint32 {
		if !deploymentpb.ValidPort(value) {
			diags = append(diags, hclfile.Invalid(at, "Invalid port", "The port must be from 1 to 65535."))
		}
		return uint32(value)
	}
	spec := &deploymentpb.PortSpec{
		Name:          b.Name,
		Protocol:      cmp.Or(b.Protocol, deploymentpb.TCP),
		Target:        number(b.Target, b.TargetRange),
		ProxyProtocol: b.ProxyProtocol,
		Allow:         b.Allow,
	}
	spec.Published = spec.Target
	if b.Published != nil {
		spec.Published = number(*b.Published, b.PublishedRange)
	}
	switch {
	case spec.Protocol != deploymentpb.TCP && spec.Protocol != deploymentpb.UDP:
		diags = append(diags, hclfile.Invalid(b.ProtocolRange, "Invalid protocol", `This must be "tcp" or "udp".`))
	case spec.Protocol == deploymentpb.UDP && (b.ProxyProtocol || b.Allow != nil):
		diags = append(diags, hclfile.Invalid(b.ProtocolRange, "Not for UDP",
			"UDP does not pass through the servers, so the port can have neither allow nor proxy_protocol."))
	}
	return spec, append(diags, checkNetworks(b.Allow, b.AllowRange)...)
}
