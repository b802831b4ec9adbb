package edge

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

// endless is a body that never ends and never blocks.
type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

// stalling returns a cluster whose app tells why each transfer has ended for it.
func stalling(t *testing.T, stall time.Duration) (c *cluster, ended chan error) {
	t.Helper()
	ended = make(chan error, 1)
	c = newCluster(t, func(cfg *Config) { cfg.Stall = stall })
	c.deploy("d1", nil)
	c.start("i1", "d1", func(w http.ResponseWriter, r *http.Request) {
		var err error
		switch r.URL.Path {
		case "/download":
			_, err = io.Copy(w, endless{})
		case "/upload":
			_, err = io.Copy(io.Discard, r.Body)
		case "/websocket":
			var conn net.Conn
			if conn, _, err = http.NewResponseController(w).Hijack(); err == nil {
				defer conn.Close()
				fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
				_, err = io.Copy(conn, endless{})
			}
		}
		ended <- err
	})
	c.release("d1")
	return c, ended
}

// TestStalledClientsAreDisconnected stops clients in the middle of a transfer. For the app it
// must end with an error.
func TestStalledClientsAreDisconnected(t *testing.T) {
	t.Parallel()
	c, ended := stalling(t, 300*time.Millisecond)
	trusted := c.certificate(time.Hour, "*.localhost")
	for _, tt := range []struct{ protocol, path string }{
		{"http", "/download"}, {"https", "/download"}, {"http", "/websocket"}, {"http", "/upload"}, {"https", "/upload"},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		method, body := http.MethodGet, io.Reader(http.NoBody)
		stopped, writer := io.Pipe()
		if tt.path == "/upload" {
			method, body = http.MethodPost, io.MultiReader(strings.NewReader("the first part"), stopped)
		}
		request, err := http.NewRequestWithContext(ctx, method, tt.protocol+"://web.localhost"+tt.path, body)
		must.NoError(t, err)
		client := c.client()
		if tt.protocol == "https" {
			client = c.secureClient(trusted) // with HTTP/2
		}
		if tt.path == "/websocket" {
			request.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
		}
		var requests sync.WaitGroup
		requests.Go(func() {
			if answer, err := client.Do(request); err == nil {
				<-ctx.Done() // without reading
				answer.Body.Close()
			}
		})
		select {
		case err := <-ended:
			if err == nil {
				t.Errorf("%s%s: for the app it has ended well", tt.protocol, tt.path)
			}
		case <-time.After(wait.Scaled(limit)):
			t.Errorf("%s%s: it has not ended", tt.protocol, tt.path)
		}
		cancel()
		writer.Close()
		requests.Wait()
	}
}

func TestAppsThatReadNothingAreGivenUp(t *testing.T) {
	t.Parallel()
	c := newCluster(t, func(cfg *Config) { cfg.Stall = 3 * time.Second }) // more than a busy machine holds up the client
	c.deploy("d1", nil)
	finish := make(chan struct{})
	c.start("i1", "d1", func(http.ResponseWriter, *http.Request) { <-finish })
	defer close(finish)
	c.release("d1")
	trusted := c.certificate(time.Hour, "*.localhost")
	for protocol, client := range map[string]*http.Client{"http": c.client(), "https": c.secureClient(trusted)} {
		answer, err := client.Post(protocol+"://web.localhost/", "", io.LimitReader(endless{}, 1<<30))
		if os.IsTimeout(err) {
			t.Errorf("%s: %v", protocol, err)
		}
		if err != nil {
			continue // it was still sending when the connection was closed
		}
		answer.Body.Close()
		if answer.StatusCode != http.StatusBadGateway {
			t.Errorf("%s: %s", protocol, answer.Status)
		}
	}
}

// TestQuietTransfersGoOn waits for longer than a transfer may stall, with nothing to transfer.
func TestQuietTransfersGoOn(t *testing.T) {
	t.Parallel()
	const stall = 400 * time.Millisecond // a busy machine can take long for what is not quiet
	c := newCluster(t, func(cfg *Config) { cfg.Stall = stall })
	c.deploy("d1", nil)
	c.start("i1", "d1", func(w http.ResponseWriter, r *http.Request) {
		for i := range 2 {
			select {
			case <-time.After(2 * stall):
			case <-r.Context().Done():
				return
			}
			fmt.Fprintln(w, i)
			_ = http.NewResponseController(w).Flush()
		}
	})
	c.release("d1")
	trusted := c.certificate(time.Hour, "*.localhost")
	for url, client := range map[string]*http.Client{"http://web.localhost/": c.client(), "https://web.localhost/": c.secureClient(trusted)} {
		answer, err := client.Get(url)
		must.NoError(t, err)
		defer answer.Body.Close()
		if body, err := io.ReadAll(answer.Body); string(body) != "0\n1\n" || err != nil {
			t.Errorf("%s: %q, %v", url, body, err)
		}
	}
}

// TestSlowReadersAreNotStalled reads steadily, but slower than the kernel's buffers empty by
// a third within the time that a transfer may stall.
func TestSlowReadersAreNotStalled(t *testing.T) {
	t.Parallel()
	const stall = time.Second
	c, ended := stalling(t, stall)
	trusted := c.certificate(time.Hour, "*.localhost")
	conn, err := tls.Dial("tcp", c.addr, &tls.Config{InsecureSkipVerify: true, ServerName: trusted.DNSNames[0]})
	must.NoError(t, err)
	defer conn.Close()
	must.NoError(t, conn.NetConn().(*net.TCPConn).SetReadBuffer(64<<10))
	fmt.Fprint(conn, "GET /download HTTP/1.1\r\nHost: web.localhost\r\n\r\n")
	if _, err := io.CopyN(io.Discard, conn, 8<<20); err != nil { // at first it reads fast
		t.Fatal(err)
	}
	pace := time.NewTicker(100 * time.Millisecond)
	defer pace.Stop()
	for began := time.Now(); time.Since(began) < 3*stall; <-pace.C {
		if _, err := io.CopyN(io.Discard, conn, 40<<10); err != nil {
			t.Fatalf("after %s: %v", time.Since(began), err)
		}
	}
	select {
	case err := <-ended:
		t.Errorf("the app could not go on: %v", err)
	default:
	}
}
