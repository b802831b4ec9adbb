// Package metrics serves a node's metrics to Prometheus. Nearly all values are read from the parts of the node during a
// scrape, so that they cost nothing between scrapes. docs/reference/metrics.md has the table of all metrics. The
// package must not change anything.
package metrics

import (
	"bytes"
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/common/expfmt"

	"waypoint/api/clusterpb"
	"waypoint/api/journalpb"
	"waypoint/cluster"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/session/exec"
	"waypoint/rpc/session/instance"
	"waypoint/rpc/session/runner"
)

// Config has the parts of a node that are measured.
type Config struct {
	Cluster   *cluster.Cluster
	Store     *state.Store
	Now       func() time.Time // the cluster's time
	Instances *instance.Registry
	Runners   *runner.Registry
	Execs     *exec.Sessions
	Archives  func() *clusterpb.ArchiveStatus // returns nil if the node saves no archives by itself
	Logs      func() *clusterpb.LogStatus     // returns nil if the node has neither a log history nor log drains
	Journals  func() []*journalpb.Progress    // returns nothing unless the node leads
	Calls     prometheus.Collector            // durations of gRPC calls
	URLs      prometheus.Collector            // requests at URLs of apps
	// AuditDropped counts the lines that are missing in the audit log. It is nil if the audit log is off.
	AuditDropped func() uint64
	// Certificate returns the certificate of the HTTPS server.
	Certificate func() *x509.Certificate
	// Authorize returns an error unless the authorization header of a request permits reading the metrics.
	// If it is nil, everybody may read them.
	Authorize func(ctx context.Context, header string) error
	Logger    hclog.Logger
}

func (c Config) leads() bool { return c.Cluster.Consensus.Leading() != nil }

// New returns the handler for Prometheus.
func New(cfg Config) (*Metrics, error) {
	stats := cfg.Cluster.Consensus.Replica.Stats
	all := []prometheus.Collector{
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		stats.Commit, stats.Apply, stats.Snapshot, cfg.Calls, cfg.URLs,
	}
	families := slices.Concat(
		cfg.raft(), cfg.peers(), cfg.sessions(), usageOfApps(cfg.Instances.Usage), cfg.jobs(), cfg.node(),
		cfg.archives(), cfg.logs(), cfg.backups(), cfg.databases(), cfg.copies(), cfg.schedules(),
	)
	for _, f := range families {
		all = append(all, f)
	}
	registry := prometheus.NewRegistry()
	for _, c := range all {
		if err := registry.Register(c); err != nil {
			return nil, fmt.Errorf("register metric: %w", err)
		}
	}
	handler := promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		ErrorLog:      cfg.Logger.StandardLogger(nil),
		ErrorHandling: promhttp.ContinueOnError,
	})
	handler = buffered(handler)
	if cfg.Authorize != nil {
		handler = authorized(handler, cfg.Authorize)
	}
	return &Metrics{Handler: handler, registry: registry}, nil
}

// Metrics serves the metrics of a node.
type Metrics struct {
	http.Handler
	registry *prometheus.Registry
}

// Write writes the metrics in Prometheus's text format, without asking for a token.
func (m *Metrics) Write(w io.Writer) error {
	families, _ := m.registry.Gather() // As for a scrape, a metric that fails is left out.
	for _, family := range families {
		if _, err := expfmt.MetricFamilyToText(w, family); err != nil {
			return err
		}
	}
	return nil
}

// buffered makes one answer at a time, which bounds the CPU time that clients can use. It
// sends an answer only when the answer is complete, so that no client waits for a slow reader.
func buffered(handler http.Handler) http.Handler {
	var making sync.Mutex
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := &answer{ResponseWriter: w, status: http.StatusOK}
		func() {
			making.Lock()
			defer making.Unlock()
			handler.ServeHTTP(answer, r)
		}()
		w.WriteHeader(answer.status)
		_, _ = w.Write(answer.body.Bytes()) // It fails only if the client has left.
	})
}

// answer keeps what a handler writes.
type answer struct {
	http.ResponseWriter
	status int
	body   bytes.Buffer
}

// WriteHeader implements http.ResponseWriter.
func (a *answer) WriteHeader(status int) { a.status = status }

// Write implements http.ResponseWriter.
func (a *answer) Write(data []byte) (int, error) { return a.body.Write(data) }

// authorized refuses requests without permission.
func authorized(handler http.Handler, authorize func(ctx context.Context, header string) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := authorize(r.Context(), r.Header.Get("Authorization"))
		switch errs.KindOf(err) {
		case 0:
			handler.ServeHTTP(w, r)
		case errs.Unauthenticated:
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, err.Error(), http.StatusUnauthorized)
		case errs.PermissionDenied:
			http.Error(w, err.Error(), http.StatusForbidden)
		default:
			http.Error(w, "the token cannot be checked at the moment: try again", http.StatusServiceUnavailable)
		}
	})
}
