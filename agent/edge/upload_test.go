package edge

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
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
	wait.For(t, limit, "the requests to end", func() bool { return c.edge.backend(c.Store.Read().Instance("i1"), 0).requests.Load() == 0 })
}

func TestABrokenBodyIsTheClientsFault(t *testing.T) {
	c := newCluster(t, func(cfg *Config) { cfg.Stall = time.Second })
	c.deploy("d1", nil)
	c.start("i1", "d1", func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			panic(http.ErrAbortHandler)
		}
	})
	c.release("d1")
	for name, tt := range map[string]struct {
		method, rest string
		ends         bool
		want         int
	}{
		"bad chunk":    {"POST", "Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\nzz\r\n", false, 400},
		"repeatable":   {"PUT", "Transfer-Encoding: chunked\r\n\r\n2\r\nokok\r\n", false, 400},
		"too short":    {"POST", "Content-Length: 9\r\n\r\nok", true, 400},
		"nothing more": {"POST", "Content-Length: 9\r\n\r\nok", false, 408},
	} {
		conn, err := net.Dial("tcp", c.addr)
		must.NoError(t, err)
		defer conn.Close()
		must.NoError(t, conn.SetDeadline(time.Now().Add(wait.Scaled(limit))))
		fmt.Fprintf(conn, "%s / HTTP/1.1\r\nHost: web.localhost\r\n%s", tt.method, tt.rest)
		if tt.ends {
			must.NoError(t, conn.(*net.TCPConn).CloseWrite())
		}
		answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
		must.NoError(t, err)
		answer.Body.Close()
		if answer.StatusCode != tt.want || !answer.Close {
			t.Errorf("%s: status %d, closed %t; want %d and the end", name, answer.StatusCode, answer.Close, tt.want)
		}
	}
	for _, request := range c.logged("d1", 4) {
		if request.GetFailure() != "" {
			t.Errorf("a failure of the app is counted: %v", request)
		}
	}
}
