// Package web is a node's HTTPS server: its certificate, and the limits for clients
// that can be anybody. It must not know what it serves. The packages below this one
// have the handlers.
package web

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/internal/connlimit"
	"waypoint/internal/task"
)

// Limits for clients. Beyond maxConns, a new connection replaces the oldest connection for which
// connlimit.Release has not been called.
const (
	maxConns      = 256
	maxHeader     = 16 << 10 // bytes
	headerTimeout = 5 * time.Second
	readTimeout   = 10 * time.Second
	writeTimeout  = 30 * time.Second // for a client that does not read
	// idleTimeout is longer than the usual interval between two scrapes, so that the scrapes
	// share a connection.
	idleTimeout = 3 * time.Minute
	// stopTimeout is how long running requests may take when the server stops.
	stopTimeout = time.Second
)

// Config configures a server.
type Config struct {
	// Certificate returns the certificate that is presented unless Files names another certificate. It is
	// called for each connection.
	Certificate func() *tls.Certificate
	Files       Files
	// Choose may replace the usual certificate for a client. It may be nil.
	Choose func(hello *tls.ClientHelloInfo, usual *tls.Certificate) *tls.Certificate
	Logger hclog.Logger
}

// Server is an HTTPS server.
type Server struct {
	certificate *certificate
	http        http.Server
	logger      hclog.Logger
}

// New returns a server. It fails if the files with the certificate cannot be used.
func New(cfg Config) (*Server, error) {
	certificate, err := openCertificate(cfg.Certificate, cfg.Files, cfg.Logger)
	if err != nil {
		return nil, err
	}
	s := &Server{certificate: certificate, logger: cfg.Logger}
	present := func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if cfg.Choose == nil {
			return certificate.get(), nil
		}
		return cfg.Choose(hello, certificate.get()), nil
	}
	var protocols http.Protocols
	// HTTP/1 has one request at a time on a connection, so maxConns bounds the requests too.
	protocols.SetHTTP1(true)
	s.http = http.Server{
		TLSConfig:         &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: present},
		Protocols:         &protocols,
		MaxHeaderBytes:    maxHeader,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		// Clients cause these messages, for example by refusing the certificate.
		ErrorLog: cfg.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	return s, nil
}

// Serve lets handler answer the requests on the connections of listener, until Stop. It
// closes the listener.
func (s *Server) Serve(listener net.Listener, handler http.Handler) error {
	s.http.Handler = task.Handler(handler.ServeHTTP, func(r *http.Request, err error) {
		s.logger.Error("request failed", "path", r.URL.Path, "error", err)
	})
	err := s.http.ServeTLS(connlimit.Listen(listener, &s.http, maxConns), "", "")
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// Stop finishes the running requests, for up to a second, and ends Serve.
func (s *Server) Stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	if s.http.Shutdown(ctx) == nil {
		return nil
	}
	return s.http.Close()
}

// Certificate returns the certificate that is presented now.
func (s *Server) Certificate() *x509.Certificate { return s.certificate.get().Leaf }

// Chain is Certificate with the certificates of the issuers.
func (s *Server) Chain() *tls.Certificate { return s.certificate.get() }
