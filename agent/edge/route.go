package edge

import (
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"waypoint/agent/edge/accesslog"
	"waypoint/agent/edge/overload"
	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/fsm/state"
)

// route is where requests for a host, or for one of its paths, go. It never changes: a new route replaces it.
type route struct {
	admission

	host     string
	path     string                // empty for the route of the host itself
	paths    []*hostnamepb.Path    // the host's paths, which have routes of their own
	redirect string                // the host that clients are sent on to
	site     *site                 // nil if requests are just passed on
	numbered bool                  // the host names one deployment by its number
	needsTLS bool                  // that host has no certificate, so only a proxy with TLS may pass its requests on
	app      *app                  // nil if the host is unknown
	log      *accesslog.Deployment // nil if there is no deployment
	backends []*backend            // the ready instances, or else those that run
	limiter  *overload.Limiter     // nil for a single version, whose visitors say nothing about the others
	problem  *problem              // why there can be no backends
	held     bool                  // an update or a last backup holds the workspace, so there are no backends
	changed  *state.WatchSet       // fires when the route may be outdated
	port     *portTarget           // nil unless this is the route of a TCP port
	sleeper  *sleeper              // nil if the deployment never sleeps

	storage       storage   // from the same view of the state as backends
	changingSince time.Time // the result of volumes.changingSince
}

// admission says who may use a route.
type admission struct {
	private bool        // clients need a ticket
	login   bool        // they need it at all URLs of the app, and get it from the web UI
	except  []string    // the paths at which they need none
	origins *originRule // nil if pages of any origin may use the cookie
}

// app is what an edge remembers of an app in a workspace.
type app struct {
	ref     *apppb.Ref
	waiting atomic.Int32 // requests that wait for a ready instance
	metrics *appMetrics
	site    *site // outlives routes, because it caches the passwords that have matched; guarded by Edge.mu
	// unconfirmed limits the warnings about answers that no copy has confirmed.
	unconfirmed rate.Sometimes
	outcomes    outcomes
	outliers    outliers
	limiters    map[uint32]*overload.Limiter // by backend.port; guarded by Edge.mu
}

// route returns the current route of a host. The host may be followed by one of its paths: "example.com/api".
func (e *Edge) route(host string) *route {
	e.mu.RLock()
	r := e.routes[host]
	e.mu.RUnlock()
	if r != nil && !r.changed.Fired() {
		return r
	}
	if named := e.hostAtAddress(host); named != "" {
		return e.route(named)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if r := e.routes[host]; r != nil && !r.changed.Fired() {
		return r
	}
	r = e.findRoute(host)
	// Routes with a problem are not cached, because clients can ask for endless unknown hosts.
	leadsSomewhere := r.problem == nil || len(r.paths) > 0
	rulesBroken := r.site != nil && r.site.broken
	if leadsSomewhere && !rulesBroken {
		e.routes[host] = r
	}
	return r
}

// hostAtAddress returns the host that an IP address stands for, with the same path. It returns "" for any other host.
func (e *Edge) hostAtAddress(name string) string {
	host, _, _ := strings.Cut(name, "/")
	if net.ParseIP(strings.Trim(host, "[]")) == nil {
		return ""
	}
	named := e.cfg.Store.Read().HostAtAddress()
	if named == "" {
		return ""
	}
	return named + name[len(host):]
}

// findRoute makes a route from the state. The caller has locked e.mu.
func (e *Edge) findRoute(name string) *route {
	if strings.HasPrefix(name, portRoutePrefix) {
		return e.findPortRoute(name)
	}
	host, _, _ := strings.Cut(name, "/")
	r := &route{host: host, path: name[len(host):], changed: state.NewWatchSet()}
	tx := e.cfg.Store.Read().Watch(r.changed)
	hostname, sequence := tx.FindHost(host)
	entry := entryAt(hostname, r.path)
	ref := entry.GetApp()
	if ref == nil || tx.IsTest(ref.GetProject(), ref.GetWorkspace()) {
		r.problem = unknownHost(name)
		return r
	}
	r.app = e.app(ref)
	r.redirect = hostname.GetRedirect()
	r.numbered = sequence != 0
	r.needsTLS = tx.VersionLacksHTTPS(host)
	r.site = r.app.currentSite(tx, &e.cfg)
	r.problem = e.guardPreview(r, tx)
	if r.problem != nil {
		return r
	}
	r.login, r.except = tx.LoginOf(ref)
	r.private = r.login
	r.origins = originRuleOf(r, tx)
	isMainRoute := !r.numbered && r.path == ""
	if isMainRoute && len(hostname.GetPaths()) > 0 && tx.HostOf(hostname) != "" {
		r.paths = hostname.GetPaths()
	}
	r.held = state.IsHeld(tx, ref)
	d := tx.ServingDeployment(ref)
	if r.numbered {
		d = tx.DeploymentNumbered(ref, sequence)
	}
	// A name in the cluster's domain leads only to a deployment that wants such a name.
	inClusterDomain := state.IsLabel(hostname.GetName()) && r.path == ""
	switch {
	case d == nil && !r.numbered && tx.WorkspaceRestore(ref.GetProject(), ref.GetWorkspace()).IsUnfinished():
		r.problem = inMaintenance(name)
	case d == nil || d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED:
		r.problem = noDeployment(name, sequence)
	case inClusterDomain && !state.HasHostname(d), !state.Served(d), !d.GetService().Declares(entry.GetPort()):
		r.problem = unknownHost(name)
	}
	if r.problem != nil && r.held && !r.numbered {
		r.problem = nil // The update may yet release a version, or return to one.
		return r
	}
	if r.problem != nil {
		return r
	}
	r.log = e.log.Deployment(d.GetId())
	if r.numbered && d.GetService().GetPrivate() {
		r.private = true
		r.except = nil
	}
	port := entry.GetPort()
	if d.GetService().IsMainPort(port) {
		port = 0
	}
	if !r.numbered {
		r.limiter = e.limiterOf(r.app, port)
	}
	e.addBackends(r, tx, d, port)
	return r
}

// addBackends gives a new route the ready instances of a deployment, and the volumes that they may write to.
// The port is backend.port. The caller has locked e.mu.
func (e *Edge) addBackends(r *route, tx *state.Tx, d *deploymentpb.Deployment, port uint32) {
	if r.held {
		return
	}
	r.storage = storageOf(tx, d.GetApp(), r.changed)
	r.changingSince = r.storage.reached.changingSince()
	r.sleeper = e.sleeperOf(tx, d, r.storage.all, port)
	instances := tx.InstancesOfDeployment(d.GetId())
	// Each report of a machine outdates a route that has read the machine, so most routes do not read it.
	hasSurplus := len(instances) > int(d.GetInstances())
	var unready []*deploymentpb.Instance
	for _, instance := range instances {
		if r.storage.all.depose(instance.GetMachine()) || !d.IsAwake() || !instance.HasWoken(d) {
			continue
		}
		switch {
		case !stays(instance) || (hasSurplus && tx.Replaced(instance)):
		case ready(instance):
			r.backends = append(r.backends, e.backend(instance, port))
		case instance.GetPhase() == deploymentpb.Phase_PHASE_UNREADY:
			unready = append(unready, instance)
		}
	}

	// If all instances fail their checks, these no longer say which one is better, and a slow site beats a dead one.
	if len(r.backends) == 0 && r.port == nil {
		for _, instance := range unready {
			r.backends = append(r.backends, e.backend(instance, port))
		}
	}
}

// stays reports whether an instance is attached, and not about to stop or restart.
func stays(i *deploymentpb.Instance) bool {
	restarting := len(i.GetRestartWanted()) > 0 && i.RestartDue()
	return i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED && !i.GetAskedToEnd() && !restarting
}

// ready reports whether an instance takes new requests.
func ready(i *deploymentpb.Instance) bool {
	if !stays(i) {
		return false
	}
	if i.GetPhase() == deploymentpb.Phase_PHASE_UNSPECIFIED {
		return i.GetChildPid() != 0
	}
	return i.GetPhase() == deploymentpb.Phase_PHASE_READY
}

// app returns what is remembered of an app. The caller has locked e.mu.
func (e *Edge) app(ref *apppb.Ref) *app {
	name := appKey(ref)
	a := e.apps[name]
	if a == nil {
		a = &app{ref: ref, metrics: e.metrics.add(ref, len(e.apps)), limiters: map[uint32]*overload.Limiter{}}
		a.unconfirmed.Interval = time.Minute
		e.apps[name] = a
	}
	return a
}

// appKey returns the key of an app in Edge.apps.
func appKey(ref *apppb.Ref) string {
	return ref.GetProject() + "/" + ref.GetApp() + "/" + ref.GetWorkspace()
}

// backend returns the backend for a port of an instance, and updates it with the instance's row.
// The caller has locked e.mu.
func (e *Edge) backend(instance *deploymentpb.Instance, port uint32) *backend {
	id := instance.GetId()
	if port != 0 {
		id += "." + strconv.Itoa(int(port))
	}
	b := e.backends[id]
	if b == nil {
		b = &backend{id: id, port: port, dials: make(chan struct{}, maxDials)}
		e.backends[b.id] = b
	}
	b.update(instance)
	return b
}

// hostOf returns the host of a request as it is in the state: without port and final dot,
// in lower case.
func hostOf(text string) string {
	if host, _, err := net.SplitHostPort(text); err == nil {
		text = host
	}
	return strings.ToLower(strings.TrimSuffix(text, "."))
}

// untilRetry returns the time until the first backend that has failed may be tried again.
func (r *route) untilRetry(now time.Time) time.Duration {
	wait := maxBackoff
	for _, b := range r.backends {
		wait = min(wait, b.retryTime().Sub(now))
	}
	return max(wait, time.Millisecond)
}
