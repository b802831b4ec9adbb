package lock

import (
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"

	dbconfig "waypoint/database"
	"waypoint/database/lock"
	"waypoint/database/postgres"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

func TestPatroniTurnsToServersThatJoinedAfterItsStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name string, content []byte) {
		path := filepath.Join(dir, name)
		must.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must.NoError(t, os.WriteFile(path, content, 0o600))
	}
	cert := forAddress(t, "127.0.0.1")
	write("ca.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}))
	// join starts a server that fails all calls, and makes it the only one in the member's files.
	join := func() (addr string, wasCalled func() bool) {
		var called atomic.Bool
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			called.Store(true)
			w.WriteHeader(http.StatusServiceUnavailable)
		}))
		server.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
		server.StartTLS()
		t.Cleanup(server.Close)
		addr = server.Listener.Addr().String()
		files := postgres.Engine{}.Files(nil, nil, dbconfig.Lock{ServerName: lock.ServerName, Addrs: []string{addr}})
		for name, content := range files {
			write(name, []byte(content))
		}
		return addr, called.Load
	}

	first, firstWasCalled := join()
	etcd := object{"protocol": "https", "hosts": []string{first}, "cacert": dir + "/ca.pem"}
	config, err := json.Marshal(object{"scope": "db", "etcd3": etcd})
	must.NoError(t, err)
	write("start.yml", config)
	cmd := exec.CommandContext(t.Context(), "patronictl", "--config-file="+dir+"/start.yml", "list")
	cmd.Env = append(os.Environ(), "PYTHONPATH="+dir+"/python")
	must.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // It tries again until the test's context ends.
	wait.For(t, patience, "a call of the first server", firstWasCalled)

	_, secondWasCalled := join()
	wait.For(t, patience, "a call of the second server", secondWasCalled)
}
