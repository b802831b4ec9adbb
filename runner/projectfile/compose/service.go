package compose

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

// These are the defaults of Docker's health checks.
const (
	healthInterval = 30 * time.Second
	healthTimeout  = 30 * time.Second
	healthRetries  = 3
)

// minStart is the least time that an app gets to become ready. Many apps install themselves when they first start.
const minStart = 3 * time.Minute

// maxStartKey is a setting in the extension of a service, and an attribute of the health block.
const maxStartKey = "max_start"

// maxEarlyFailures is how often a seed or a migration is tried. Docker Compose tries once, but the service may also be a
// worker that has missed its database.
const maxEarlyFailures = 3

// service translates a service to an app.
type service struct {
	*translator
	config *types.ServiceConfig
}

// at returns the position of one of the service's attributes. See sources.find for the form of the path.
func (s *service) at(path ...string) Position {
	return s.files.find(append([]string{"services", s.config.Name}, path...)...)
}

// warn reports a difference from Docker Compose at one of the service's attributes.
func (s *service) warn(message string, path ...string) {
	s.warnAt(s.config.Name, s.at(path...), "service "+s.config.Name+": "+message)
}

// refuse is like warn, for a difference that would make the app wrong or less safe.
func (s *service) refuse(message string, path ...string) {
	s.refuseAt(s.config.Name, s.at(path...), "service "+s.config.Name+": "+message)
}

func (s *service) write(w *writer) {
	s.checkAttributes()
	env := s.environment()
	storage := s.storage()
	port := s.webPort()
	s.checkOwnURL(port, env)
	s.checkProxyGuards(env)
	w.at = s.at()
	w.block("app "+quote(s.config.Name), func() {
		s.writeLifecycle(w, port != nil)
		w.block("url", func() {
			s.writeURL(w, port)
			s.writeURLSettings(w, port != nil)
		})
		s.writePorts(w, port)
		w.at = s.at("healthcheck")
		w.block("health", func() {
			s.writeHealth(w, port != nil)
			s.writeMaxStart(w)
			if monitor := s.updateConfig().Monitor; monitor > 0 {
				w.text("min_ready", duration(durationOr(&monitor, 0)))
			}
		})
		s.writeSchedules(w)
		w.at = s.at()
		w.block("config", func() { storage.writeFiles(w) })
		w.block("build", func() { s.writeBuild(w) })
		w.block("deploy", func() {
			w.block(`use "docker"`, func() { s.writeDeploy(w, port, env, storage) })
		})
	})
}

func (s *service) writeHealth(w *writer, hasURL bool) {
	check := cmp.Or(s.config.HealthCheck, &types.HealthCheckConfig{})
	usesImage := s.usesImageHealth()
	if (!s.hasHealthTest() && !usesImage) || s.isTask() {
		if hasURL {
			w.text("start", duration(max(minStart, durationOr(check.StartPeriod, 0))))
		} else if s.mayBeOneOff() {
			w.set("max_early_failures", strconv.Itoa(maxEarlyFailures))
		}
		return
	}
	retries := uint64(healthRetries)
	if check.Retries != nil {
		retries = min(*check.Retries, 1000)
	}
	interval := durationOr(check.Interval, healthInterval)
	switch {
	case usesImage:
		w.flag("image", true)
	case check.Test[0] == "CMD-SHELL":
		w.set("command", list([]string{"/bin/sh", "-c", strings.Join(check.Test[1:], " ")}, s.vars.expression))
	default:
		w.set("command", list([]string(check.Test[1:]), s.vars.expression))
	}
	if !usesImage || check.Interval != nil {
		w.text("interval", duration(interval))
	}
	if !usesImage || check.Timeout != nil {
		w.text("timeout", duration(durationOr(check.Timeout, healthTimeout)))
	}
	if check.Retries != nil && retries > 0 {
		w.set("retries", strconv.FormatUint(retries, 10))
	}
	// Docker gives up on a container after the start period and then as many failed checks as there are retries.
	untilUnhealthy := durationOr(check.StartPeriod, 0) + time.Duration(retries)*interval
	w.text("start", duration(max(minStart, untilUnhealthy)))
}

func durationOr(d *types.Duration, fallback time.Duration) time.Duration {
	if d == nil || *d <= 0 {
		return fallback
	}
	return max(time.Duration(*d), time.Second)
}

// writeMaxStart writes the attribute of that name from the service's extension.
func (s *service) writeMaxStart(w *writer) {
	settings, _ := s.config.Extensions[extension].(map[string]any)
	if value, found := settings[maxStartKey]; found {
		w.at = s.at(extension, maxStartKey)
		w.set(maxStartKey, s.scalar(value))
	}
}

// duration formats a duration for the project file, such as "3m" instead of "3m0s".
func duration(d time.Duration) string {
	if text := d.String(); strings.HasSuffix(text, "m0s") {
		return strings.TrimSuffix(text, "0s")
	}
	return d.String()
}

func (s *service) writeDeploy(w *writer, port *types.ServicePortConfig, env *environment, storage *storage) {
	c := s.config
	w.set("project_network", "true")
	s.writePortVariable(w, port, env)
	if c.GetScale() != 1 {
		w.set("replicas", strconv.Itoa(c.GetScale()))
	}
	s.writeCommand(w)
	if c.User != "" {
		w.set("user", s.vars.expression(c.User))
	}
	w.flag("read_only", c.ReadOnly)
	w.text("restart", s.restart())
	w.set("max_restarts", s.maxRestarts(port != nil))
	storage.writeMounts(w)
	s.writeDisposable(w)
	w.set("networks", list(s.externalNetworks(), quote))
	if len(storage.files) > 0 {
		env.own["WAYPOINT_ENTRYPOINT_REQUIRE_CONFIG"] = `"1"`
	}
	w.at = s.at("environment")
	w.set("static_environment", env.expression())
	w.at = s.at()
	w.set("resources", object(s.resources()))
	w.text("memory_reservation", s.reservation())
	labels := map[string]string{}
	for name, text := range c.Labels {
		labels[s.vars.value(name)] = s.vars.expression(text)
	}
	w.set("labels", object(labels))
	s.writePlacement(w)
	w.block("container", func() {
		w.flag("create_binds", storage.createBinds)
		s.writeNames(w)
		s.writeLimits(w)
	})
	w.block("machine", func() { s.writeMachine(w) })
}

// writePortVariable writes whether the app gets the port of its URL, which may be nil, in PORT.
func (s *service) writePortVariable(w *writer, port *types.ServicePortConfig, env *environment) {
	text, hasValue := env.values["PORT"]
	switch {
	case port == nil:
		w.flag("no_port", true)
	case !s.options.Legacy.Has(s.config.Name):
		// The platform looks for the other references, because only it knows the image.
		isAskedFor := env.passed["PORT"] != "" || slices.ContainsFunc(s.config.Configs, s.readsPort)
		w.flag("port_on_demand", hasValue || !isAskedFor)
	case hasValue:
		w.set("service_port", fmt.Sprint(port.Target))
		if text != fmt.Sprint(port.Target) {
			s.warn(fmt.Sprintf("PORT becomes %d, the port that gets the requests", port.Target), "environment", "PORT")
		}
	}
}

var portReference = regexp.MustCompile(`\$\{?PORT\b`)

// readsPort reports whether the Compose file has the content of a config, and that content refers to PORT.
func (s *service) readsPort(config types.ServiceConfigObjConfig) bool {
	return portReference.MatchString(s.project.Configs[config.Source].Content)
}

func (s *service) writeCommand(w *writer) {
	entrypoint, command := s.config.Entrypoint, s.config.Command
	switch {
	case entrypoint != nil && len(entrypoint) == 0 && len(command) == 0:
		s.refuse("an empty entrypoint needs a command", "entrypoint")
	case entrypoint != nil && strings.Join(entrypoint, "") == "":
		entrypoint, command = command, nil
	case command != nil && len(command) == 0 && entrypoint == nil:
		s.refuse("an empty command needs an entrypoint: name that of the image", "command")
	}
	w.set("entrypoint", list(entrypoint, s.vars.expression))
	w.set("command", list(command, s.vars.expression))
}

// limits returns the limits for each instance, from deploy.resources or else from the service's own attributes.
func (s *service) limits() types.Resource {
	var limits types.Resource
	if d := s.config.Deploy; d != nil && d.Resources.Limits != nil {
		limits = *d.Resources.Limits
	}
	limits.NanoCPUs = cmp.Or(limits.NanoCPUs, types.NanoCPUs(s.config.CPUS))
	limits.MemoryBytes = cmp.Or(limits.MemoryBytes, s.config.MemLimit)
	limits.Pids = cmp.Or(limits.Pids, s.config.PidsLimit)
	return limits
}

func (s *service) resources() map[string]string {
	all := map[string]string{}
	limits := s.limits()
	if limits.NanoCPUs > 0 {
		all["cpu"] = quote(strconv.FormatFloat(float64(limits.NanoCPUs), 'f', -1, 32))
	}
	if limits.MemoryBytes > 0 {
		all["memory"] = quote(size(limits.MemoryBytes))
	}
	return all
}

// reservation returns the memory that each instance reserves, or "".
func (s *service) reservation() string {
	bytes := s.config.MemReservation
	if d := s.config.Deploy; d != nil && d.Resources.Reservations != nil {
		bytes = cmp.Or(d.Resources.Reservations.MemoryBytes, bytes)
	}
	if bytes <= 0 {
		return ""
	}
	return size(bytes)
}

func size(bytes types.UnitBytes) string {
	if bytes%(1<<20) == 0 {
		return fmt.Sprintf("%dMB", bytes>>20)
	}
	return fmt.Sprint(int64(bytes))
}

// writeLimits writes how the app's process is run, limited and stopped.
func (s *service) writeLimits(w *writer) {
	c := s.config
	if c.WorkingDir != "" {
		w.set("working_dir", s.vars.expression(c.WorkingDir))
	}
	w.text("stop_signal", c.StopSignal)
	if c.StopGracePeriod != nil {
		w.text("stop_timeout", duration(max(time.Duration(*c.StopGracePeriod), time.Second)))
	}
	w.set("group_add", s.nonEmpty(c.GroupAdd))
	w.set("cap_add", list(c.CapAdd, quote))
	w.set("cap_drop", list(c.CapDrop, quote))
	w.flag("no_new_privileges", slices.ContainsFunc(c.SecurityOpt, noNewPrivileges))
	if pids := s.limits().Pids; pids > 0 {
		w.set("pids_limit", fmt.Sprint(pids))
	}
	if c.ShmSize > 0 {
		w.text("shm_size", size(c.ShmSize))
	}
	sysctls, ulimits := map[string]string{}, map[string]string{}
	for name, value := range c.Sysctls {
		sysctls[name] = quote(value)
	}
	for name, limit := range c.Ulimits {
		soft := cmp.Or(limit.Single, limit.Soft)
		hard := cmp.Or(limit.Single, limit.Hard)
		ulimits[name] = quote(fmt.Sprintf("%d:%d", soft, hard))
	}
	w.set("sysctls", object(sysctls))
	w.set("ulimits", object(ulimits))
}

func noNewPrivileges(option string) bool {
	return slices.Contains([]string{"no-new-privileges", "no-new-privileges:true", "no-new-privileges=true"}, option)
}
