package compose

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"waypoint/api/deploymentpb"
)

// This file gives URLs to further ports of a service, and lets the variables of templates name those URLs.

// extraPortsKey is the name of the setting in a service's extension, and of the attribute in its url block.
const extraPortsKey = "extra_ports"

// chooseExtraPorts returns the ports that get URLs besides the main port. A legacy service gets only those that its
// extension lists, so that no port becomes public through an upgrade.
func (s *service) chooseExtraPorts(main *types.ServicePortConfig) (extra []uint32) {
	listed, isListed := s.listedExtraPorts()
	if main == nil {
		if len(listed) > 0 {
			s.refuse(`extra_ports needs a main port with a URL: publish that with "app_protocol: http"`, extension)
		}
		return nil
	}
	if isListed {
		return listed
	}
	for _, port := range s.portsForURLs(main) {
		if port != main.Target && !slices.Contains(extra, port) {
			extra = append(extra, port)
		}
	}
	if len(extra) > 0 && s.options.Legacy.Has(s.config.Name) {
		s.warn(fmt.Sprintf(`only port %d gets a URL, as before release 0.4: for more, add "%s: { %s: %s }"`,
			main.Target, extension, extraPortsKey, portList(extra)))
		return nil
	}
	return extra
}

// listedExtraPorts returns the ports in the service's extension, and whether it has the setting.
func (s *service) listedExtraPorts() (ports []uint32, isListed bool) {
	settings, _ := s.config.Extensions[extension].(map[string]any)
	value, isListed := settings[extraPortsKey]
	items, isValid := value.([]any)
	for _, item := range items {
		text := s.vars.value(fmt.Sprint(item))
		port := parsePort(text)
		isValid = isValid && text == fmt.Sprint(port)
		ports = append(ports, port)
	}
	if isListed && !isValid {
		s.refuse("extra_ports must be a list of ports, such as [9001]", extension, extraPortsKey)
		return nil, true
	}
	return ports, isListed
}

// portsForURLs returns the ports for which a template has a domain, and those that are published as HTTP.
func (s *service) portsForURLs(main *types.ServicePortConfig) (ports []uint32) {
	for _, r := range s.dialect.routes[s.config.Name] {
		if r.port != 0 && r.obstacle == "" && !isOtherProtocol(r.port) && !s.keepsAdminPort(r.port) {
			ports = append(ports, r.port)
		}
	}
	for _, port := range s.config.Ports {
		// All URLs of an app admit the same visitors.
		hasSameVisitors := onlyAddress(port) == onlyAddress(*main)
		if port.AppProtocol == "http" && (port.Protocol == "" || port.Protocol == "tcp") && hasSameVisitors {
			ports = append(ports, port.Target)
		}
	}
	return ports
}

// onlyAddress returns the address of the host to which a port is limited, or "".
func onlyAddress(port types.ServicePortConfig) string {
	if addr, err := netip.ParseAddr(port.HostIP); err != nil || addr.IsUnspecified() {
		return ""
	}
	return port.HostIP
}

func portList(ports []uint32) string { return strings.ReplaceAll(fmt.Sprint(ports), " ", ", ") }

// writeExtraPorts writes the extra ports to the url block, and describes them.
func (s *service) writeExtraPorts(w *writer) {
	name := s.config.Name
	extra := s.websites[name].extra
	if len(extra) > 0 {
		w.set(extraPortsKey, portList(extra))
	}
	for _, port := range extra {
		s.reach = append(s.reach, fmt.Sprintf("App %s gets another URL, which leads to its port %d.", name, port))
	}
	for _, r := range s.dialect.routes[name] {
		if r.sharesHostOf != "" && slices.Contains(extra, r.port) {
			s.warn(fmt.Sprintf(`port %d gets a URL of its own, but %s is expected at the host of %s: `+
				`after "waypoint up", run "waypoint hostname add -app=%s -port=%[1]d HOST%[2]s"`,
				r.port, r.path, r.sharesHostOf, name))
		}
	}
}

// addressExtraPorts lets the variables for the address of an extra port name that port. All others name the main URL.
func (t *translator) addressExtraPorts() {
	for _, found := range t.vars.declared {
		from := found.supply
		if from == nil {
			continue
		}
		for _, service := range []*string{&from.urlOf, &from.hostOf} {
			if slices.Contains(t.websites[*service].extra, from.port) {
				*service = deploymentpb.JoinAppPort(*service, from.port)
			}
		}
	}
}

// portOfAddress returns the first port that a service names for an address of its own, or 0.
func portOfAddress(owner coolifyClaim, claims []coolifyClaim) uint32 {
	for _, claim := range append([]coolifyClaim{owner}, claims...) {
		if claim.service == owner.service && claim.address == owner.address && claim.port != 0 {
			return claim.port
		}
	}
	return 0
}

// defineOtherPorts defines variables such as SERVICE_URL_APP_8080 if SERVICE_URL_APP belongs to another port.
func (c *coolify) defineOtherPorts(owner coolifyClaim, claims []coolifyClaim) {
	if c.options.Legacy.Has(owner.service) {
		return
	}
	first := portOfAddress(owner, claims)
	for _, claim := range claims {
		if claim.service == owner.service && claim.address == owner.address && claim.port != 0 && claim.port != first {
			c.defineAddress(claim, fmt.Sprint(claim.address, "_", claim.port), claim.port)
		}
	}
}

// builtInRoutes returns the routes that Coolify gives an image by itself, in generateServiceSpecificFqdns. The source
// of each is the variable that gets its URL.
func builtInRoutes(image string) []*route {
	switch name, _, _ := strings.Cut(image, ":"); name {
	case "minio/minio", "quay.io/minio/minio", "coollabsio/minio", "ghcr.io/coollabsio/minio":
		return []*route{{port: 9000, source: "MINIO_SERVER_URL"}, {port: 9001, source: "MINIO_BROWSER_REDIRECT_URL"}}
	case "svhd/logto":
		return []*route{{port: 3001, source: "LOGTO_ENDPOINT"}, {port: 3002, source: "LOGTO_ADMIN_ENDPOINT"}}
	case "dxflrs/garage":
		return []*route{
			{port: 3900, source: "GARAGE_S3_API_URL"},
			{port: 3902, source: "GARAGE_WEB_URL"},
			{port: 3903, source: "GARAGE_ADMIN_URL"},
		}
	}
	return nil
}

// addBuiltInRoutes adds the built-in routes of the services' images, if the template uses all their variables.
func (c *coolify) addBuiltInRoutes() {
	if c.options.Legacy.Any() {
		return // Any service may read the variables.
	}
	isUnused := func(r *route) bool { return c.uses[r.source] == use{} }
	for _, name := range c.names {
		routes := builtInRoutes(fmt.Sprint(c.services[name]["image"]))
		if len(routes) == 0 || slices.ContainsFunc(routes, isUnused) {
			continue
		}
		named := slices.DeleteFunc(c.dialect.routes[name], func(r *route) bool { return r.port == 0 })
		c.dialect.routes[name] = append(named, routes...)
		for _, r := range routes {
			if c.mayDefine(r.source, c.uses) {
				c.vars.byName[r.source] = c.vars.later(r.source, supply{urlOf: name, port: r.port})
			}
		}
	}
}
