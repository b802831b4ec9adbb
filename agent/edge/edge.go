package edge

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"waypoint/agent/edge/accesslog"
	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/api/linkpb"
	"waypoint/api/logspb"
	"waypoint/api/machinepb"
	"waypoint/api/nodepb"
	"waypoint/fsm/state"
	"waypoint/internal/connlimit"
	"waypoint/internal/pace"
	"waypoint/internal/task"
	"waypoint/protocol"
)

// Limits for clients, who can be anybody.
const (
	maxHeader     = 64 << 10 // bytes
	headerTimeout = 10 * time.Second
	idleTimeout   = 11 * time.Minute // Load balancers must close first, and Google's closes after 10 minutes.
	maxStreams    = 250              // requests at a time on an HTTP/2 connection
)

// WebhookPath is the path of webhooks on every host.
const WebhookPath = gitpb.WebhookPath

// Config is what an edge needs of its node.
type Config struct {
	Store *state.Store
	// CaughtUp is closed once Store has been current. Requests wait until then, unless CaughtUp is nil.
	CaughtUp <-chan struct{}
	// IsCutOff reports whether the node has lost the cluster, so that Store may stay behind. It may be nil.
	IsCutOff func() bool
	// Connect connects to a port of an instance. Port 0 is the app's main port.
	Connect func(ctx context.Context, instance *deploymentpb.Instance, port uint32) (net.Conn, error)
	// Confirm returns 0 when all that was written to a volume with copies before the call is safe from a takeover.
	// It fails if the machine does not write to the volume in that generation and boot. Otherwise it waits until ctx
	// ends, or returns the pending ticket of a linkpb.ConfirmResponse.
	Confirm func(ctx context.Context, writer *machinepb.Machine, volume *linkpb.Ref) (pending uint64, err error)
	// Open opens the sealed key of a certificate.
	Open func(envelope, aad []byte) ([]byte, error)
	// AccessKey returns the key that signs tickets and cookies for private URLs.
	AccessKey func() ([]byte, error)
	NodeID    string
	Port      string         // the port in URLs, as clients see it
	Proxies   []netip.Prefix // the proxies that are trusted to name their clients
	Now       func() time.Time
	// HeldStep returns how far the servers' clocks are ahead of Now while they are in doubt. Optional.
	HeldStep func() time.Duration
	Logger   hclog.Logger

	// Webhooks answers requests below WebhookPath, whatever their host. If it is nil, apps get these requests.
	Webhooks http.Handler
	// UI answers the requests for hostnamepb.Settings.UIHost. It may be nil.
	UI http.Handler
	// WebURL returns the URL of the web UI, where the visitors of previews log in, or "". It may be nil.
	WebURL func() string
	// Activity may be nil if no app sleeps.
	Activity Activity
	// Queues gets the apps in which this edge finds a standing queue, for Edge.JoinLimit of the other nodes. If it is full
	// or nil, they find the queue a little later by themselves.
	Queues chan<- *nodepb.Queue
	// Collect is accesslog.Log.Collect.
	Collect func(deploymentID, instanceID string, lines ...*logspb.Line)

	Wait  time.Duration // how long a request waits for a ready instance, or for CaughtUp; default: 30 s
	Stall time.Duration // a transfer ends when nothing has moved for so long; default: 60 s
}

// Edge is the URL service of one node.
type Edge struct {
	Visits Visits

	cfg      Config
	startup  startup
	server   *http.Server
	redirect *http.Server // for RunRedirect
	dialer   dialer
	http2    *http.Transport
	buffers  buffers
	encoders encoders
	hasher   hasher
	idle     notifier // notified when a backend has no more requests
	log      accesslog.Log
	metrics  *metrics
	leaving  atomic.Bool // each answer is the last one on its connection
	// clients are the connections on which no request is being answered.
	clients connlimit.Set
	// certificates caches the certificates that were used. It maps their names to *certificate.
	certificates sync.Map

	mu       sync.RWMutex
	routes   map[string]*route   // by host; only known hosts are cached
	backends map[string]*backend // by instance id
	apps     map[string]*app     // by project, app and workspace
}

// New returns an edge that serves nothing yet.
func New(cfg Config) *Edge {
	cfg.Wait = cmp.Or(cfg.Wait, 30*time.Second)
	cfg.Stall = cmp.Or(cfg.Stall, time.Minute)
	e := &Edge{
		cfg:      cfg,
		metrics:  newMetrics(),
		routes:   map[string]*route{},
		backends: map[string]*backend{},
		apps:     map[string]*app{},
	}
	e.Visits.began = time.Now()
	e.log.Collect = cfg.Collect
	e.startup.caughtUp = cfg.CaughtUp
	e.clients.SetLimit(maxIdleClients())
	e.dialer = dialer{cfg: &e.cfg, buffers: &e.buffers}
	e.http2 = e.http2Transport()
	e.server = e.newServer(e.serve)
	e.redirect = e.newServer(func(w http.ResponseWriter, r *http.Request) {
		if !e.redirectToTLS(w, r) {
			e.serve(w, r)
		}
	})
	return e
}

// newServer returns a server that passes the requests for apps to handler.
func (e *Edge) newServer(handler http.HandlerFunc) *http.Server {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	dispatch := func(w http.ResponseWriter, r *http.Request) { e.dispatch(w, r, handler) }
	logPanic := func(r *http.Request, err error) { e.cfg.Logger.Error("request failed", "host", r.Host, "error", err) }
	return &http.Server{
		Handler:     task.Handler(dispatch, logPanic),
		ConnContext: withClient,
		ConnState:   connState,
		Protocols:   &protocols,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: maxStreams,
			SendPingTimeout:      e.cfg.Stall,
		},
		MaxHeaderBytes:    maxHeader,
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       idleTimeout,
		// Clients cause these messages, for example by leaving in the middle of an answer.
		ErrorLog: e.cfg.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
}

// dispatch answers the requests that are for the cluster itself, and passes all others to handler.
func (e *Edge) dispatch(w http.ResponseWriter, r *http.Request, handler http.HandlerFunc) {
	client := r.Context().Value(clientKey{}).(*clientConn)
	client.idle.Leave()
	if r.ProtoMajor == 2 {
		growStack(0)
	}
	if r.ProtoMajor == 2 && client.batcher.Load() == nil {
		client.batcher.CompareAndSwap(nil, newBatcher(client, &e.buffers.batches))
	}
	if r.ProtoMajor == 1 && r.Body != http.NoBody {
		// Even a body that no handler reads needs a deadline, because net/http reads it after the answer.
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(e.cfg.Stall))
	}
	if e.answerChallenge(w, r) {
		return
	}
	switch {
	case r.URL.Path == protocol.ServerPath:
		e.identify(w)
	case e.cfg.Webhooks != nil && strings.HasPrefix(r.URL.Path, WebhookPath):
		e.cfg.Webhooks.ServeHTTP(w, r)
	case e.isUIHost(r.Host):
		e.serveUI(w, r)
	case !e.awaitRoute(r):
		starting().write(w, r)
	default:
		e.Visits.note()
		handler(w, r)
	}
}

// Run answers the requests on the connections of listener until Shutdown, and closes the listener.
// Requests that are still running after Shutdown end with ctx.
func (e *Edge) Run(ctx context.Context, listener net.Listener) error {
	running, cancel := context.WithCancel(ctx)
	var background task.WaitGroup
	defer background.Wait()
	defer cancel()
	background.Go(func() { e.sweep(running) })
	background.Go(func() { e.disconnectDeposed(running) })
	return e.listen(ctx, e.server, listener)
}

// RunRedirect is like Run, but redirects clients to the URL with TLS if their host has such a URL.
func (e *Edge) RunRedirect(ctx context.Context, listener net.Listener) error {
	return e.listen(ctx, e.redirect, listener)
}

func (e *Edge) listen(ctx context.Context, server *http.Server, listener net.Listener) error {
	server.BaseContext = func(net.Listener) context.Context { return ctx }
	clients := e.newClientListener(listener)
	var accepting task.WaitGroup
	accepting.Go(func() { clients.run(ctx) })
	err := server.Serve(clients) // Serve closes the listener.
	accepting.Wait()
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// Logs sends the requests for a deployment that this edge has answered, see accesslog.Log.
func (e *Edge) Logs(ctx context.Context, req *nodepb.LogsRequest, send func(*nodepb.LogsResponse) error) error {
	return e.log.Logs(ctx, req, send)
}

// Metrics returns the metrics of the requests.
func (e *Edge) Metrics() prometheus.Collector { return e.metrics }

// Close ends Run and all requests.
func (e *Edge) Close() error {
	defer e.log.Close()
	defer e.closeIdle()
	return errors.Join(e.server.Close(), e.redirect.Close())
}

// closeIdle closes the idle connections to instances.
func (e *Edge) closeIdle() {
	e.http2.CloseIdleConnections()
	e.mu.RLock()
	defer e.mu.RUnlock()
	for _, b := range e.backends {
		b.conns.close()
	}
}

// sweep forgets what is no longer used, until ctx ends.
func (e *Edge) sweep(ctx context.Context) {
	for range pace.Ticks(ctx, time.Minute) {
		e.forget()
	}
}

// forget drops outdated routes, the backends that no route leads to, and what the edge knows of
// apps and deployments that were destroyed.
func (e *Edge) forget() {
	e.log.Keep(func(id string) bool {
		d := e.cfg.Store.Read().Deployment(id)
		return d != nil && d.GetStatus() != deploymentpb.Status_STATUS_DESTROYED
	})
	e.mu.Lock()
	defer e.mu.Unlock()
	// The state is read under the lock, so that it knows every app that has a route.
	tx := e.cfg.Store.Read()
	backends := map[string]*backend{}
	for host, r := range e.routes {
		if r.changed.Fired() {
			delete(e.routes, host)
			continue
		}
		for _, b := range r.backends {
			backends[b.id] = b
		}
	}
	for id, b := range e.backends {
		if backends[id] == nil && b.requests.Load() == 0 {
			delete(e.backends, id)
		}
	}
	for name, a := range e.apps {
		if a.waiting.Load() == 0 && len(tx.Deployments(a.ref, false, 1)) == 0 {
			delete(e.apps, name)
			e.metrics.remove(a.ref)
		}
	}
}
