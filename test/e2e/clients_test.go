package e2e

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

// TestClients uses an app with real clients, through a node that its instance is not attached
// to.
func TestClients(t *testing.T) {
	ctx := testContext(t)
	c := startCluster(t, 3)
	addCertificate(t, ctx, c)
	deployApp(t, c)
	_, through := homeAndOther(t, ctx, c)
	_, port, err := net.SplitHostPort(through.URL)
	must.NoError(t, err)
	t.Run("WebSocket", func(t *testing.T) { compareWebSockets(t, ctx, c, through) })
	for _, protocol := range []string{"http", "https"} {
		t.Run("Chromium with "+protocol, func(t *testing.T) {
			got := client(t, ctx, "chromium", "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
				"--ignore-certificate-errors", "--user-data-dir="+t.TempDir(), "--dump-dom", protocol+"://web.localhost:"+port)
			want := "fetch: posted\nevent: 1\nevent: 2\nevent: 3\nmessage: from " + protocol + ":\nclosed: 4001 as you wish\n</pre>"
			if !strings.Contains(got, want) {
				t.Errorf("the page is\n%s\nwant\n%s", got, want)
			}
		})
	}
	t.Run("h2load", func(t *testing.T) {
		got := client(t, ctx, "h2load", "--requests=2000", "--clients=4", "--max-concurrent-streams=50",
			"--connect-to="+through.URL, "https://web.localhost/")
		for _, want := range []string{"2000 succeeded, 0 failed, 0 errored, 0 timeout", "2000 2xx", "Application protocol: h2"} {
			if !strings.Contains(got, want) {
				t.Errorf("%q is missing in\n%s", want, got)
			}
		}
	})
}

// client runs a program that "make setup" installs, and returns what it prints.
func client(t *testing.T, ctx context.Context, name string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, wait.Scaled(time.Minute))
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	var log strings.Builder
	cmd.Stderr = &log
	cmd.WaitDelay = time.Second // its helpers have its output too
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", name, err, out, log.String())
	}
	return string(out)
}

// homeAndOther returns the node that the app's instance is attached to, and another one.
func homeAndOther(t *testing.T, ctx context.Context, c *harness.Cluster) (home, other *harness.Node) {
	t.Helper()
	home, err := harness.NodeByID(ctx, c, instance(t, ctx, c).GetNodeId())
	must.NoError(t, err)
	if home == c.Nodes[0] {
		return home, c.Nodes[1]
	}
	return home, c.Nodes[0]
}

// addCertificate gives the cluster a wildcard certificate for its domain.
func addCertificate(t *testing.T, ctx context.Context, c *harness.Cluster) {
	t.Helper()
	cert, key := testcert.PEM(t, testcert.SelfSigned(t, 24*time.Hour, "*.localhost"))
	certFile, keyFile := filepath.Join(c.Dir, "cert.pem"), filepath.Join(c.Dir, "key.pem")
	must.NoError(t, os.WriteFile(certFile, cert, 0o600))
	must.NoError(t, os.WriteFile(keyFile, key, 0o600))
	mustRun(t, c, ctx, "operator", "certificate", "add", "-cert="+certFile, "-key="+keyFile)
}
