package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"

	"waypoint/agent/web"
	"waypoint/agent/web/health"
	"waypoint/agent/web/metrics"
	"waypoint/agent/web/ui"
	"waypoint/fsm/state"
)

// DefaultHTTPPort is the port of the web UI, health checks and metrics.
const DefaultHTTPPort = "9702"

// HTTPConfig configures the HTTPS port for the web UI, health checks, metrics and the lock of databases.
type HTTPConfig struct {
	// Addr is host:port, or PortOff. If it is empty, now and at the last start, it is port
	// 9702 of the host in Config.Addr, and a node that cannot use that port runs without.
	Addr        string
	Cert, Key   string // PEM files; default: the node's own certificate and key
	OpenMetrics bool   // anybody may read the metrics; default: only users, with a token
	LockRate    int    // lock.Config.Rate; only tests set it
}

func (c HTTPConfig) files() web.Files { return web.Files{Cert: c.Cert, Key: c.Key} }

// httpPort is the node's HTTPS port.
type httpPort struct {
	nodePort
	server  *web.Server
	handler http.Handler
	ui      *ui.Server
	calls   *ownCalls // of the UI
	uiKey   string    // proves these calls
	lock    lockService
}

// newHTTP makes the server of the port.
func (a *Agent) newHTTP(cfg HTTPConfig, store *state.Store) (err error) {
	a.http.server, err = web.New(web.Config{
		Certificate: a.cluster.Identity.Certificate, Files: cfg.files(), Logger: a.logger.Named("http"),
		Choose: func(hello *tls.ClientHelloInfo, usual *tls.Certificate) *tls.Certificate {
			return a.lockCertificate(store, hello, usual)
		},
	})
	if err == nil {
		err = a.newUI()
	}
	if err == nil {
		a.http.handler, err = a.httpHandler(cfg, store)
	}
	return err
}

// httpHandler has the routes of the port.
func (a *Agent) httpHandler(cfg HTTPConfig, store *state.Store) (http.Handler, error) {
	sources := metrics.Config{
		Cluster: a.cluster, Store: store, Now: a.cluster.Consensus.Clock.Now, Instances: a.instances, Runners: a.runners, Execs: a.execs, Archives: a.archives.Status, Logs: a.lines.Status,
		Calls: a.server.Durations, URLs: a.edge.Metrics(), Certificate: a.http.server.Certificate, Logger: a.logger.Named("metrics"),
	}
	if a.audit != nil {
		sources.AuditDropped = a.audit.Dropped
	}
	if !cfg.OpenMetrics {
		sources.Authorize = a.server.CheckUser
	}
	handler, err := metrics.New(sources)
	if err != nil {
		return nil, err
	}
	routes := http.NewServeMux()
	routes.HandleFunc("GET /healthz", health.Live)
	routes.Handle("GET /readyz", health.Ready(readiness{a}))
	routes.Handle("GET /metrics", handler)
	a.http.lock.server.Register(routes)
	routes.Handle("/", a.http.ui)
	return routes, nil
}

// newUI makes the web UI.
func (a *Agent) newUI() (err error) {
	a.http.calls = &ownCalls{addr: a.cluster.Self.GetAddr(), ca: a.cluster.CAFingerprint}
	a.http.ui, err = ui.New(ui.Config{Conn: a.http.calls, Key: a.http.uiKey, Now: a.cluster.Consensus.Clock.Now, Logger: a.logger.Named("ui")})
	return err
}

// stop finishes the running requests, and ends the pages that are kept up to date.
func (p *httpPort) stop(ctx context.Context) error {
	p.lock.server.EndWatches()
	err := p.server.Stop(ctx) // no page can be opened after that
	p.ui.Close()
	return errors.Join(err, p.calls.close())
}

// serve answers requests until the server is stopped.
func (p *httpPort) serve() error {
	if p.listener == nil {
		return nil
	}
	return p.server.Serve(p.listener, p.handler)
}

// readiness is what health checks ask of a node.
type readiness struct{ *Agent }

// InService implements health.Node.
func (r readiness) InService() bool { return !r.leaving.Load() && !r.instances.Moving() }

// IsMember implements health.Node.
func (r readiness) IsMember() bool { return r.cluster.Membership.IsMember() }

// HasLeader implements health.Node.
func (r readiness) HasLeader() bool { return r.cluster.Consensus.LeaderID() != "" }

// ReadBarrier implements health.Node.
func (r readiness) ReadBarrier(ctx context.Context) error {
	return r.cluster.Consensus.ReadBarrier(ctx)
}
