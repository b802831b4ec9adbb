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
	"waypoint/api/journalpb"
	"waypoint/fsm/state"
)

// DefaultHTTPPort is the port of the web UI, health checks and metrics.
const DefaultHTTPPort = "9702"

// HTTPConfig configures the HTTPS port for the web UI, health checks, metrics and the lock of databases.
type HTTPConfig struct {
	// Addr is host:port, or PortOff. If it is empty, now and at the last start, it is port 9702
	// of the host in Config.Addr. A node that cannot use this default port runs without an HTTPS port.
	Addr        string
	Cert, Key   string // PEM files; default: the node's own certificate and key
	OpenMetrics bool   // anybody may read the metrics; default: only users, with a token
	LockRate    int    // lock.Config.Rate; only tests set it
}

func (c HTTPConfig) files() web.Files { return web.Files{Cert: c.Cert, Key: c.Key} }

// httpPort is the node's HTTPS port.
type httpPort struct {
	metrics *metrics.Metrics
	nodePort
	server  *web.Server
	handler http.Handler
	ui      *ui.Server
	uiConn  *uiConn
	uiKey   string // the secret by which the API recognizes the calls of this node's web UI
}

// newHTTP makes the server of the HTTPS port, with the web UI.
func (a *Agent) newHTTP(cfg HTTPConfig, store *state.Store) (err error) {
	a.http.server, err = web.New(web.Config{
		Certificate: a.cluster.Identity.Certificate,
		Files:       cfg.files(),
		Logger:      a.logger.Named("http"),
		Choose: func(hello *tls.ClientHelloInfo, usual *tls.Certificate) *tls.Certificate {
			return a.lockCertificate(store, hello, usual)
		},
	})
	if err != nil {
		return err
	}
	if err := a.newUI(); err != nil {
		return err
	}
	a.http.handler, err = a.httpHandler(cfg, store)
	return err
}

// httpHandler returns the routes of the HTTPS port.
func (a *Agent) httpHandler(cfg HTTPConfig, store *state.Store) (http.Handler, error) {
	sources := metrics.Config{
		Cluster:     a.cluster,
		Store:       store,
		Now:         a.cluster.Consensus.Clock.Now,
		Instances:   a.instances,
		Runners:     a.runners,
		Execs:       a.execs,
		Archives:    a.archives.Status,
		Logs:        a.appLogs.Status,
		Journals:    func() []*journalpb.Progress { return a.journals.Progress() },
		Calls:       a.server.Durations,
		URLs:        a.edge.Metrics(),
		Certificate: a.http.server.Certificate,
		Logger:      a.logger.Named("metrics"),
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
	a.http.metrics = handler

	routes := http.NewServeMux()
	routes.HandleFunc("GET /healthz", health.Live)
	routes.Handle("GET /readyz", health.Ready(readiness{a}))
	routes.Handle("GET /metrics", handler)
	a.lock.server.Register(routes)
	routes.Handle("/", a.http.ui)
	return withGateway(routes, a.bucket, store, a.cluster.Consensus.Clock.Now), nil
}

// newUI makes the web UI.
func (a *Agent) newUI() (err error) {
	a.http.uiConn = &uiConn{addr: a.cluster.Self.GetAddr(), ca: a.cluster.CAFingerprint}
	a.http.ui, err = ui.New(ui.Config{
		Conn:   a.http.uiConn,
		Key:    a.http.uiKey,
		URL:    func() string { return a.edge.UIURL() },
		Now:    a.cluster.Consensus.Clock.Now,
		Logger: a.logger.Named("ui"),
	})
	return err
}

// uiURLs implements rpc/auth.Config.URLs.
func (a *Agent) uiURLs(tx *state.Tx) (uiURL, webURL string) { return a.edge.UIURL(), a.webURL(tx) }

// uiForEdge returns the web UI without the port's other routes, or nil if the port is closed. The UI need not exist yet.
func (p *httpPort) uiForEdge() http.Handler {
	if p.listener == nil {
		return nil
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.ui.ServeHTTP(w, r) })
}

// stop finishes the running requests, and ends the live updates of open pages.
func (p *httpPort) stop(ctx context.Context) error {
	err := p.server.Stop(ctx) // The server stops first, so that no page is opened while the UI closes.
	p.ui.Close()
	return errors.Join(err, p.uiConn.close())
}

// serve answers requests until the server is stopped.
func (p *httpPort) serve() error {
	if p.listener == nil {
		return nil
	}
	return p.server.Serve(p.listener, p.handler)
}

// readiness answers the questions that health checks ask about a node.
type readiness struct{ agent *Agent }

// InService implements health.Node.
func (r readiness) InService() bool { return !r.agent.leaving.Load() && !r.agent.instances.Moving() }

// IsMember implements health.Node.
func (r readiness) IsMember() bool { return r.agent.cluster.Membership.IsMember() }

// HasLeader implements health.Node.
func (r readiness) HasLeader() bool { return r.agent.cluster.Consensus.LeaderID() != "" }

// ReadBarrier implements health.Node.
func (r readiness) ReadBarrier(ctx context.Context) error {
	return r.agent.cluster.Consensus.ReadBarrier(ctx)
}
