package edge

import (
	"bytes"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

// TestAppsMayAnswerWithoutReadingUploads sends files to an app that does not want them.
func TestAppsMayAnswerWithoutReadingUploads(t *testing.T) {
	c := serving(t, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
	})
	c.certificate(time.Hour, "*.localhost")
	file := filepath.Join(t.TempDir(), "upload")
	must.NoError(t, os.WriteFile(file, bytes.Repeat([]byte("x"), 6<<20), 0o600))
	_, port, err := net.SplitHostPort(c.addr)
	must.NoError(t, err)
	for _, protocol := range []string{"--http1.1", "--http2"} {
		got := c.program("curl", "--insecure", "--silent", "--show-error", "--write-out", "%{http_code}", "--upload-file", file,
			protocol, "--connect-to", "::127.0.0.1:"+port, "https://web.localhost/")
		if !strings.HasSuffix(got, "413") {
			t.Errorf("curl %s prints %q", protocol, got)
		}
	}
	got := c.program("h2load", "--clients=4", "--max-concurrent-streams=10", "--requests=80", "--data="+file,
		"--connect-to="+c.addr, "https://web.localhost/")
	if !strings.Contains(got, "80 4xx") {
		t.Error(got)
	}
	wait.For(t, limit, "the requests to end", func() bool { return c.edge.backend(c.Store.Read().Instance("i1")).requests.Load() == 0 })
}
