package web

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

// write writes a new certificate for that name to the files.
func (f Files) write(t *testing.T, name string) {
	t.Helper()
	cert, key := testcert.PEM(t, testcert.NewCA(t).Issue(t, name))
	for path, data := range map[string][]byte{f.Cert: cert, f.Key: key} {
		must.NoError(t, os.WriteFile(path, data, 0o600))
	}
}

// serve runs the server until the test ends and returns its address.
func serve(t *testing.T, s *Server, handler http.HandlerFunc) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(listener, handler) }()
	t.Cleanup(func() {
		if err := s.Stop(t.Context()); err != nil {
			t.Errorf("stop: %v", err)
		}
		if err := <-ended; err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	return listener.Addr().String()
}

func newServer(t *testing.T, files Files) *Server {
	t.Helper()
	own := testcert.NewCA(t).Issue(t, "own")
	s, err := New(Config{Certificate: func() *tls.Certificate { return &own }, Files: files, Logger: hclog.NewNullLogger()})
	must.NoError(t, err)
	return s
}

func dial(t *testing.T, addr string) *tls.Conn {
	t.Helper()
	conn, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true})
	must.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

func TestServerFollowsTheFilesOfItsCertificate(t *testing.T) {
	dir := t.TempDir()
	files := Files{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	files.write(t, "first")
	s := newServer(t, files)
	addr := serve(t, s, func(http.ResponseWriter, *http.Request) {})
	presents := func(name string) {
		t.Helper()
		got := dial(t, addr).ConnectionState().PeerCertificates[0].Subject.CommonName
		if got != name || s.Certificate().Subject.CommonName != name {
			t.Errorf("the server presents the certificate of %q, want %q", got, name)
		}
	}
	presents("first")
	files.write(t, "the second")
	presents("the second")
	must.NoError(t, os.WriteFile(files.Key, nil, 0o600))
	presents("the second")
	if _, err := New(Config{Files: files, Logger: hclog.NewNullLogger()}); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), files.Key) {
		t.Errorf("a new server with a broken key: %v", err)
	}
	files.write(t, "a third one")
	presents("a third one")
}

func TestServerWithoutFilesPresentsItsOwnCertificate(t *testing.T) {
	s := newServer(t, Files{})
	addr := serve(t, s, func(http.ResponseWriter, *http.Request) {})
	if got := dial(t, addr).ConnectionState().PeerCertificates[0].Subject.CommonName; got != "own" {
		t.Errorf("the server presents the certificate of %q", got)
	}
}

func TestClientThatDoesNotReadIsDisconnected(t *testing.T) {
	s := newServer(t, Files{})
	s.http.WriteTimeout = headerTimeout // The shortest timeout also limits the TLS handshake.
	failed := make(chan error, 1)
	addr := serve(t, s, func(w http.ResponseWriter, _ *http.Request) {
		for {
			if _, err := w.Write(make([]byte, 64<<10)); err != nil {
				failed <- err
				return
			}
		}
	})
	if _, err := io.WriteString(dial(t, addr), "GET / HTTP/1.1\r\nHost: node\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	select {
	case <-failed:
	case <-time.After(wait.Scaled(time.Minute)):
		t.Error("the server still writes to a client that does not read")
	}
}

func TestPanicEndsOnlyItsConnection(t *testing.T) {
	s := newServer(t, Files{})
	addr := serve(t, s, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/defect" {
			panic("defect")
		}
	})
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	if reply, err := client.Get("https://" + addr + "/defect"); err == nil {
		t.Errorf("the answer to a request that panicked is %s", reply.Status)
		reply.Body.Close()
	}
	reply, err := client.Get("https://" + addr)
	must.NoError(t, err)
	reply.Body.Close()
	if reply.StatusCode != http.StatusOK {
		t.Errorf("the next request: %s", reply.Status)
	}
}
