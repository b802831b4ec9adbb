package compose

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"waypoint/internal/placement"
)

// This file translates what a service needs of its machine: devices, namespaces, and a placement.

// networkMode returns the service's network_mode, or "" if it has none.
func (s *service) networkMode() string { return s.vars.value(s.config.NetworkMode) }

// networkOwner returns the service whose network this service uses, or "".
func (s *service) networkOwner() string {
	kind, name, _ := strings.Cut(s.networkMode(), ":")
	if kind == "service" {
		return name
	}
	if kind == "container" && name != "" {
		for _, other := range slices.Sorted(maps.Keys(s.project.Services)) {
			if s.project.Services[other].ContainerName == name {
				return other
			}
		}
	}
	return ""
}

// writeMachine writes the block "machine". Its settings make an app standalone, so security_opt alone, which many
// files set without need, is left out.
func (s *service) writeMachine(w *writer) {
	c := s.config
	before := len(w.lines)
	s.checkNamespaces()
	w.at = s.at("network_mode")
	w.flag("standalone", s.topology().owners[c.Name])
	w.text("network_of", s.networkOwner())
	w.flag("host_network", s.networkMode() == "host")
	w.at = s.at()
	w.flag("host_pid", s.vars.value(c.Pid) == "host")
	w.flag("host_ipc", s.vars.value(c.Ipc) == "host")
	w.flag("privileged", c.Privileged)
	w.at = s.at("devices")
	w.set("devices", list(s.devices(), s.vars.expression))
	w.set("gpus", list(s.gpus(), s.vars.expression))
	isStandalone := len(w.lines) > before
	var options []string
	for _, option := range c.SecurityOpt {
		switch {
		case noNewPrivileges(option):
		case !weakensSecurity(option):
			s.refuse("security_opt "+option+" has no counterpart: remove it if the engine's defaults will do",
				"security_opt", option)
		case isStandalone:
			options = append(options, option)
		default:
			s.warn("security_opt "+option+" has no effect: the engine's defaults apply", "security_opt", option)
		}
	}
	w.set("security_opt", list(options, s.vars.expression))
}

// weakensSecurity reports whether an item of security_opt turns a protection off, so that ignoring it is safe.
func weakensSecurity(option string) bool {
	return strings.HasSuffix(option, "unconfined") ||
		strings.HasSuffix(option, "disable") ||
		strings.HasSuffix(option, "false")
}

// checkNamespaces refuses the namespaces that a service cannot share.
func (s *service) checkNamespaces() {
	c := s.config
	if strings.Contains(s.networkMode(), ":") && s.networkOwner() == "" {
		s.refuse(`network_mode names a container outside of the project: `+
			`connect both to a network with "external: true"`, "network_mode")
	}
	if pid := s.vars.value(c.Pid); pid != "" && pid != "host" {
		s.refuse("pid can only be host: remove it, or run both programs in one service", "pid")
	}
	if !slices.Contains([]string{"", "host", "private", "shareable"}, s.vars.value(c.Ipc)) {
		s.refuse("ipc can only be host or private: remove it, or run both programs in one service", "ipc")
	}
	if runtime := s.vars.value(c.Runtime); !slices.Contains([]string{"", "runc", "nvidia"}, runtime) {
		s.refuse("runtime has no counterpart, because the entrypoint is a program for Linux: "+
			"remove it if the app works with the engine's default", "runtime")
	}
}

func (s *service) devices() (all []string) {
	for _, d := range s.config.Devices {
		text := d.Source
		hasPermissions := d.Permissions != "" && d.Permissions != "rwm"
		if d.Target != "" && (d.Target != d.Source || hasPermissions) {
			text += ":" + d.Target
			if hasPermissions {
				text += ":" + d.Permissions
			}
		}
		all = append(all, text)
	}
	return all
}

// gpus returns the items of the attribute "gpus". A count means the first GPUs, as it does for Docker.
func (s *service) gpus() (ids []string) {
	const maxCount = 64
	requests := slices.Clone(s.config.Gpus)
	if d := s.config.Deploy; d != nil && d.Resources.Reservations != nil {
		for _, r := range d.Resources.Reservations.Devices {
			if r.Driver != "nvidia" && (r.Driver != "" || !slices.Contains(r.Capabilities, "gpu")) {
				s.refuse("only GPUs of NVIDIA can be reserved: list other devices in devices",
					"deploy", "resources", "reservations", "devices")
			}
			requests = append(requests, r)
		}
	}
	if len(requests) == 0 && s.vars.value(s.config.Runtime) == "nvidia" {
		requests = []types.DeviceRequest{{Count: -1}}
	}
	for _, r := range requests {
		if len(r.IDs) == 0 && (r.Count <= 0 || r.Count > maxCount) {
			return []string{"all"}
		}
		ids = append(ids, r.IDs...)
		for i := range r.Count {
			ids = append(ids, strconv.Itoa(int(i)))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(ids)))
}

// writePlacement writes the constraints of deploy.placement as rules.
func (s *service) writePlacement(w *writer) {
	if s.config.Deploy == nil {
		return
	}
	given := s.config.Deploy.Placement
	if len(given.Preferences) > 0 || given.MaxReplicas > 0 {
		s.warn("of a placement, only the constraints have an effect: replicas are spread over the machines",
			"deploy", "placement")
	}
	var rules []string
	for _, constraint := range given.Constraints {
		rule, ok := ruleOf(s.vars.value(constraint))
		if !ok {
			s.refuse("a constraint can compare node.labels.KEY, node.hostname or node.role with a word: "+
				`for anything else, give the machines a label with "waypoint machine label"`,
				"deploy", "placement", "constraints", constraint)
		}
		if rule != "" {
			rules = append(rules, rule)
		}
	}
	w.at = s.at("deploy", "placement")
	w.set("placement", list(rules, quote))
	w.at = s.at()
}

// ruleOf returns the rule for a constraint of a swarm. It is empty for a constraint that every machine satisfies.
func ruleOf(constraint string) (rule string, ok bool) {
	constraint = strings.TrimSpace(constraint)
	if strings.EqualFold(strings.ReplaceAll(constraint, " ", ""), "node.platform.os==linux") {
		return "", true
	}
	text, isLabel := strings.CutPrefix(constraint, "node.labels.")
	parsed, err := placement.Parse(text)
	switch {
	case err != nil:
		return "", false
	case isLabel:
		if placement.CheckLabel(parsed.Key, parsed.Value) != nil {
			return "", false
		}
	case parsed.Key == "node.hostname":
		parsed.Key = placement.KeyName
	case parsed.Key == "node.role":
		parsed.Key = placement.KeyRole
	default:
		return "", false
	}
	return parsed.String(), true
}
