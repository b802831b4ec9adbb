package docker

import (
	"maps"
	"net/netip"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/signals"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
)

// Tuning has the settings of containers that few apps need.
type Tuning struct {
	WorkingDir      string            `hcl:"working_dir,optional"`       // default: that of the image
	Hostname        string            `hcl:"hostname,optional"`          // default: the app's name and the instance's number
	Aliases         []string          `hcl:"aliases,optional"`           // more names by which other apps find this one
	Segments        []string          `hcl:"segments,optional"`          // [parts of the project's network](../guides/docker.md#names) to join instead of the common one
	ExtraHosts      []string          `hcl:"extra_hosts,optional"`       // "name:address", for /etc/hosts; the address "host-gateway" is the machine
	CreateBinds     bool              `hcl:"create_binds,optional"`      // create missing directories of binds on the runner's machine
	StopSignal      string            `hcl:"stop_signal,optional"`       // default: that of the image
	StopTimeout     string            `hcl:"stop_timeout,optional"`      // from that signal until the app is killed; default: "25s"
	CapAdd          []string          `hcl:"cap_add,optional"`           // Linux capabilities, such as "NET_ADMIN"
	CapDrop         []string          `hcl:"cap_drop,optional"`          // those to remove, or "ALL"
	NoNewPrivileges bool              `hcl:"no_new_privileges,optional"` // setuid programs gain nothing; a swarm needs Docker 25 for it
	Sysctls         map[string]string `hcl:"sysctls,optional"`           // kernel parameters of the container's namespaces
	Ulimits         map[string]string `hcl:"ulimits,optional"`           // such as nofile = "1024:65536" (soft and hard), or one number for both
	PidsLimit       int64             `hcl:"pids_limit,optional"`        // most processes in an instance
	ShmSize         string            `hcl:"shm_size,optional"`          // of /dev/shm; default: "64MB"
}

const (
	envGrace   = "WAYPOINT_ENTRYPOINT_GRACE"
	envNoPort  = "WAYPOINT_ENTRYPOINT_NO_PORT"
	killMargin = 5 * time.Second // the engine waits so much longer than the entrypoint
)

// networkWord matches the names of hosts and segments. Labels list them with commas.
var networkWord = regexp.MustCompile(`^\w[\w.-]{0,252}$`)

// tuning returns the block "container", which may be missing.
func (b *Body) tuning() *Tuning {
	if b.Container == nil {
		return &Tuning{}
	}
	return b.Container
}

func (t *Tuning) check() error {
	invalid := func(attribute, text, form string) error {
		return errs.New(errs.Invalid, `use "docker": %s: %q is not %s`, attribute, text, form)
	}
	for attribute, names := range map[string][]string{"aliases": t.Aliases, "segments": t.Segments, "hostname": strings.Fields(t.Hostname)} {
		if at := slices.IndexFunc(names, func(name string) bool { return !networkWord.MatchString(name) }); at >= 0 {
			return invalid(attribute, names[at], `a name of letters, digits, "_", "." and "-"`)
		}
	}
	for _, entry := range t.ExtraHosts {
		name, addr := engine.SplitHost(entry)
		if _, err := netip.ParseAddr(addr); name == "" || err != nil && addr != "host-gateway" {
			return invalid("extra_hosts", entry, `of the form "db.internal:10.0.0.5"`)
		}
	}
	for name, text := range t.Ulimits {
		if _, err := units.ParseUlimit(name + "=" + text); err != nil {
			return invalid("ulimits", name+" = "+text, `a limit such as nofile = "1024:65536"`)
		}
	}
	_, isSignal := signals.Number(t.StopSignal)
	switch {
	case t.WorkingDir != "" && !path.IsAbs(t.WorkingDir):
		return invalid("working_dir", t.WorkingDir, "an absolute path")
	case t.StopSignal != "" && !isSignal:
		return invalid("stop_signal", t.StopSignal, `a signal such as "INT"`)
	case t.StopTimeout != "" && t.grace() <= 0:
		return invalid("stop_timeout", t.StopTimeout, `a duration such as "1m"`)
	case t.ShmSize != "" && t.shmSize() <= 0:
		return invalid("shm_size", t.ShmSize, `a size such as "256MB"`)
	}
	return nil
}

// grace is 0 if the block does not set it. So is shmSize.
func (t *Tuning) grace() time.Duration {
	d, _ := amount.ParseDuration(t.StopTimeout)
	return d
}

func (t *Tuning) shmSize() int64 {
	size, _ := units.RAMInBytes(t.ShmSize)
	return max(size, 0)
}

func (t *Tuning) ulimits() (all []*container.Ulimit) {
	for _, name := range slices.Sorted(maps.Keys(t.Ulimits)) {
		if limit, err := units.ParseUlimit(name + "=" + t.Ulimits[name]); err == nil {
			all = append(all, limit)
		}
	}
	return all
}

// addVariables adds what the entrypoint must know to stop its command.
func (t *Tuning) addVariables(variables map[string]string) {
	if t.StopSignal != "" {
		variables[plugin.EnvStopSignal] = t.StopSignal
	}
	if t.grace() > 0 {
		variables[envGrace] = t.grace().String()
	}
}

func (t *Tuning) applyToContainer(config *container.Config, host *container.HostConfig) {
	config.WorkingDir, config.StopSignal = t.WorkingDir, t.StopSignal
	if t.grace() > 0 {
		*config.StopTimeout = int((t.grace() + killMargin).Seconds())
	}
	if t.Hostname != "" {
		config.Labels[labelHostname] = t.Hostname
	}
	if len(t.Aliases) > 0 {
		config.Labels[labelAliases] = strings.Join(t.Aliases, ",")
	}
	host.CapAdd, host.CapDrop, host.Sysctls, host.ShmSize, host.Ulimits = t.CapAdd, t.CapDrop, t.Sysctls, t.shmSize(), t.ulimits()
	if t.PidsLimit > 0 {
		host.PidsLimit = &t.PidsLimit
	}
	if t.NoNewPrivileges {
		host.SecurityOpt = []string{"no-new-privileges"}
	}
	for _, entry := range t.ExtraHosts {
		name, addr := engine.SplitHost(entry)
		host.ExtraHosts = append(host.ExtraHosts, name+":"+addr)
	}
}

// applyToTask is applyToContainer for a service, in an engine with this version of the API.
func (t *Tuning) applyToTask(task *swarm.TaskSpec, apiVersion string) error {
	c := task.ContainerSpec
	c.Dir, c.StopSignal, c.CapabilityAdd, c.CapabilityDrop, c.Sysctls, c.Ulimits = t.WorkingDir, t.StopSignal, t.CapAdd, t.CapDrop, t.Sysctls, t.ulimits()
	task.Resources.Limits.Pids = max(t.PidsLimit, 0)
	if t.grace() > 0 {
		*c.StopGracePeriod = t.grace() + killMargin
	}
	if t.Hostname != "" {
		c.Hostname = t.Hostname
	}
	if size := t.shmSize(); size > 0 {
		c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeTmpfs, Target: "/dev/shm", TmpfsOptions: &mount.TmpfsOptions{SizeBytes: size}})
	}
	for _, entry := range t.ExtraHosts {
		name, addr := engine.SplitHost(entry)
		c.Hosts = append(c.Hosts, addr+" "+name)
	}
	if t.NoNewPrivileges {
		if minor, _ := strconv.Atoi(strings.TrimPrefix(apiVersion, "1.")); minor < 44 { // it would ignore the field
			return errs.New(errs.Invalid, `use "docker": no_new_privileges needs Docker 25 or later in a swarm: upgrade the engines, or remove it`)
		}
		c.Privileges = &swarm.Privileges{NoNewPrivileges: true}
	}
	return nil
}

// createBinds creates the missing directories of binds, if the body asks for that. One that only root can create is
// left to the engine: newer ones create it, and others report it.
func (b *Body) createBinds(e *engine.Engine, app plugin.App) {
	if !b.tuning().CreateBinds || !strings.HasPrefix(e.Endpoint.Host, "unix://") {
		return
	}
	mounts, _ := b.mounts(app) // decode has checked them
	for _, m := range mounts {
		if m.Type == mount.TypeBind {
			_ = os.MkdirAll(m.Source, 0o755)
		}
	}
}

// ownNetworks returns the networks of the project that instances join. Common is the one for all of its apps.
func (b *Body) ownNetworks(common string) []string {
	if len(b.tuning().Segments) == 0 {
		return []string{common}
	}
	var names []string
	for _, segment := range b.Container.Segments {
		names = append(names, engine.SwarmName(common+"_"+segment))
	}
	return names
}
