package engine

import (
	"net/netip"
	"strconv"
	"strings"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/system"

	"waypoint/errs"
)

// ParseResources returns the limits for a container, from the attribute "resources" of a project file.
func ParseResources(resources map[string]string) (container.Resources, error) {
	var limits container.Resources
	for name, text := range resources {
		switch name {
		case "cpu":
			cores, err := strconv.ParseFloat(text, 64)
			inRange := cores > 0 && cores <= 4096 // NaN is not in range.
			if err != nil || !inRange {
				return limits, errs.New(errs.Invalid,
					`use "docker": resources: cpu must be a number of cores such as "0.5", not %q`, text)
			}
			limits.NanoCPUs = int64(cores * 1e9)
		case "memory":
			size, err := units.RAMInBytes(text)
			if err != nil || size <= 0 {
				return limits, errs.New(errs.Invalid,
					`use "docker": resources: memory must be a size such as "256MB", not %q`, text)
			}
			limits.Memory = size
		default:
			return limits, errs.New(errs.Invalid, `use "docker": resources has cpu and memory, not %q`, name)
		}
	}
	return limits, nil
}

// LogLimits returns the configuration that limits the size of a container's logs. It is empty for the logging drivers
// that need no limit from Waypoint.
func LogLimits(settings *system.Info) container.LogConfig {
	switch settings.LoggingDriver {
	case "": // Podman names no driver, and keeps only one file.
		return container.LogConfig{Config: map[string]string{"max-size": "20m"}}
	case "json-file":
		return container.LogConfig{Type: "json-file", Config: map[string]string{"max-size": "10m", "max-file": "2"}}
	}
	return container.LogConfig{}
}

// SplitHost splits an entry of extra_hosts, "name:address" or "name=address". An IPv6 address may be in brackets.
func SplitHost(entry string) (name, addr string) {
	at := strings.IndexAny(entry, ":=")
	if at < 0 {
		return entry, ""
	}
	return entry[:at], strings.Trim(entry[at+1:], "[]")
}

// IsExtraHost reports whether an entry of extra_hosts has a name and an address that engines accept.
func IsExtraHost(entry string) bool {
	name, addr := SplitHost(entry)
	_, err := netip.ParseAddr(addr)
	return name != "" && (err == nil || addr == "host-gateway")
}

// NoHealthcheck switches off an image's HEALTHCHECK, for containers that the cluster checks itself. A swarm would kill
// the tasks that fail the check, and would keep their names from resolving until they pass.
func NoHealthcheck() *container.HealthConfig { return &container.HealthConfig{Test: []string{"NONE"}} }
