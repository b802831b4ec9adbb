package engine

import (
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
			if err != nil || !(cores > 0 && cores <= 4096) {
				return limits, errs.New(errs.Invalid, `use "docker": resources: cpu must be a number of cores such as "0.5", not %q`, text)
			}
			limits.NanoCPUs = int64(cores * 1e9)
		case "memory":
			size, err := units.RAMInBytes(text)
			if err != nil || size <= 0 {
				return limits, errs.New(errs.Invalid, `use "docker": resources: memory must be a size such as "256MB", not %q`, text)
			}
			limits.Memory = size
		default:
			return limits, errs.New(errs.Invalid, `use "docker": resources has cpu and memory, not %q`, name)
		}
	}
	return limits, nil
}

// LogLimits returns the configuration that limits the size of an instance's logs. It is empty if the engine
// does so by itself.
func LogLimits(settings *system.Info) container.LogConfig {
	if settings.LoggingDriver == "" { // Podman, which has one file
		return container.LogConfig{Config: map[string]string{"max-size": "20m"}}
	}
	if settings.LoggingDriver != "json-file" {
		return container.LogConfig{}
	}
	return container.LogConfig{Type: settings.LoggingDriver, Config: map[string]string{"max-size": "10m", "max-file": "2"}}
}

// SplitHost splits "name:address" or "name=address". An IPv6 address may be in brackets.
func SplitHost(entry string) (name, addr string) {
	at := strings.IndexAny(entry, ":=")
	if at < 0 {
		return entry, ""
	}
	return entry[:at], strings.Trim(entry[at+1:], "[]")
}

// NoHealthcheck switches off an image's HEALTHCHECK where the cluster checks the instances itself. The swarm
// would kill those that fail it, and keep their names from resolving until they pass.
func NoHealthcheck() *container.HealthConfig { return &container.HealthConfig{Test: []string{"NONE"}} }
