package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// maxPorts is how many port blocks a translation has at most. It is also the limit of an app.
const maxPorts = 256

// portRun is one port, or several ports in a row that are published in a row.
type portRun struct {
	target, published uint32 // the first port; published is 0 if the engine would choose it
	count             uint32
	protocol          string
	// address is the only address of the host that has the ports. It is empty if all have them.
	address string
	// isDeclared says that the files name the protocol of the app.
	isDeclared bool
}

// text returns the ports from first on, such as "22" or "5000-5010/udp".
func (r portRun) text(first uint32) string {
	text := fmt.Sprint(first)
	if r.count > 1 {
		text += fmt.Sprint("-", first+r.count-1)
	}
	return strings.TrimSuffix(text+"/"+r.protocol, "/tcp")
}

// portRuns puts together again the ranges that the library has expanded. It leaves out the TCP ports web, and each
// port that is published once more, as for IPv4 and IPv6.
func portRuns(ports []types.ServicePortConfig, web []uint32) (ranges []portRun) {
	seen := map[portRun]bool{}
	for _, p := range ports {
		r := portRun{
			target:     p.Target,
			published:  parsePort(p.Published),
			count:      1,
			protocol:   cmp.Or(p.Protocol, "tcp"),
			isDeclared: p.AppProtocol != "",
			address:    onlyAddress(p),
		}
		key := portRun{published: r.published, protocol: r.protocol, address: r.address}
		if r.published == 0 {
			key.target = r.target
		}
		if seen[key] || (slices.Contains(web, r.target) && r.protocol == "tcp") {
			continue
		}
		seen[key] = true
		if len(ranges) > 0 && ranges[len(ranges)-1].continuesWith(r) {
			ranges[len(ranges)-1].count++
		} else {
			ranges = append(ranges, r)
		}
	}
	return ranges
}

func (r portRun) continuesWith(next portRun) bool {
	r.target += r.count
	if r.published != 0 {
		r.published += r.count
	}
	r.count = 1
	return r == next
}

// writePorts writes a port block for each published port that gets no URL. Web is the main port.
func (s *service) writePorts(w *writer, web *types.ServicePortConfig) {
	var withURL []uint32
	if web != nil {
		withURL = append([]uint32{web.Target}, s.websites[s.config.Name].extra...)
	}
	var published []string
	for _, r := range portRuns(s.config.Ports, withURL) {
		where := []string{"ports", fmt.Sprint("~", r.target)}
		if reason := s.whyPrivate(r); reason != "" {
			s.warn("port "+r.text(r.target)+" is not published, because "+reason+
				`; other services and "waypoint port-forward" reach it`, where...)
			continue
		}
		w.at = s.at(where...)
		for i := range r.count {
			w.block(fmt.Sprintf(`port "%s-%d"`, r.protocol, r.published+i), func() {
				w.set("target", fmt.Sprint(r.target+i))
				if r.published != r.target {
					w.set("published", fmt.Sprint(r.published+i))
				}
				if r.protocol != "tcp" {
					w.text("protocol", r.protocol)
				}
			})
		}
		s.portBlocks += int(r.count)
		published = append(published, r.text(r.published))
	}
	if len(published) > 0 {
		s.reach = append(s.reach, fmt.Sprintf(
			`App %s publishes %s, as far as an admin allows with "waypoint port open".`,
			s.config.Name, strings.Join(published, ", ")))
	}
}

// whyPrivate returns the reason not to publish ports on the servers, or "" if there is none.
func (s *service) whyPrivate(r portRun) string {
	switch {
	case r.protocol != "tcp" && r.protocol != "udp":
		return "it is neither TCP nor UDP"
	case s.networkMode() == "host":
		return "the service has the network of its machine"
	case r.protocol == "udp" && s.networkOwner() != "":
		return "the service has the network of another service"
	case s.isTask():
		return "the service ends"
	case r.address != "":
		return "it is only for " + r.address
	case r.published == 0:
		return fmt.Sprintf(`it has no number on the host: write "%d:%d" to publish it`, r.target, r.target)
	case s.portBlocks+int(r.count) > maxPorts:
		return fmt.Sprintf("Compose files can publish at most %d ports", maxPorts)
	case !r.isDeclared && s.keepsAdminPort(r.target):
		return adminPortReason
	case !r.isDeclared && (isDebugger(r.target) || (s.isDatabase() && s.hasOtherThanDatabases())):
		// Files for development publish these for tools on the same machine, mostly with a weak password or none.
		return `it belongs to a database or a debugger: name its "app_protocol" to publish it`
	}
	return ""
}

func (t *translator) hasOtherThanDatabases() bool {
	for name := range t.project.Services {
		if !t.serviceNamed(name).isDatabase() {
			return true
		}
	}
	return false
}

// describeReach returns Translation.Reach, once all apps are written.
func (t *translator) describeReach() []string {
	if len(t.reach) > 0 {
		return t.reach
	}
	reason := "no service publishes or exposes a port, or has labels for a proxy"
	for _, config := range t.project.Services {
		if len(config.Ports) > 0 || len(config.Expose) > 0 {
			reason = "the files do not say which port is meant for visitors"
		}
	}
	if len(t.dialect.routes) > 0 {
		reason = "the template's domains do not lead to HTTP"
	}
	return []string{"No app gets a URL or a port, because " + reason + ". " +
		`For a website, write "port = NUMBER" in place of "enabled = false" in its app's url block, and remove ` +
		`"no_port". For another protocol, add a port block.`}
}
