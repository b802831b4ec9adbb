package docker

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"waypoint/runner/engine"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// serveTLS forwards connections of clients with a certificate to the engine. It returns its address, and a directory with
// what they need.
func serveTLS(b *fixture) (host, certs string) {
	b.Helper()
	source := httptest.NewTLSServer(nil) // for its certificate, which serves both sides
	source.Close()
	pair := source.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	must.NoError(b, err)
	certs, cert := b.TempDir(), &pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]}
	for name, block := range map[string]*pem.Block{"ca.pem": cert, "cert.pem": cert, "key.pem": {Type: "PRIVATE KEY", Bytes: key}} {
		must.NoError(b, os.WriteFile(filepath.Join(certs, name), pem.EncodeToMemory(block), 0o600))
	}
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAnyClientCert})
	must.NoError(b, err)
	dial := b.engine().Dialer()
	var tasks sync.WaitGroup
	tasks.Go(func() {
		for {
			from, err := listener.Accept()
			if err != nil {
				return
			}
			to, err := dial(b.Context())
			if err != nil {
				from.Close()
				continue
			}
			b.Cleanup(func() { from.Close() })
			tasks.Go(func() { _, _ = io.Copy(to, from); to.Close() })
			tasks.Go(func() { _, _ = io.Copy(from, to); from.Close() })
		}
	})
	b.Cleanup(func() { listener.Close(); tasks.Wait() })
	return "tcp://" + listener.Addr().String(), certs
}

func TestEngineWithTLS(t *testing.T) {
	b := newFixture(t)
	host, certs := serveTLS(b)
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	dockerd.Docker(t, "context", "create", "secure", "--docker=host="+host+",ca="+certs+"/ca.pem,cert="+certs+"/cert.pem,key="+certs+"/key.pem")
	t.Setenv("DOCKER_HOST", "")
	t.Setenv("DOCKER_CONTEXT", "secure")
	b.build(forever, nil)

	// Without DOCKER_CERT_PATH, the certificates are in the CLI's directory.
	t.Setenv("DOCKER_HOST", host)
	t.Setenv("DOCKER_TLS_VERIFY", "1")
	t.Setenv("DOCKER_CONFIG", certs)
	b.engine()
	must.NoError(t, os.Remove(filepath.Join(certs, "ca.pem")))
	if _, err := engine.Connect(t.Context()); err == nil {
		t.Error("connected to an engine whose certificate nobody vouches for")
	}
}
