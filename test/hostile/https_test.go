package hostile

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"waypoint/test/must"
)

// healthClients misuse the HTTPS port: connections that send nothing, oversized
// headers, and requests whose answers nobody reads.
func healthClients(t *testing.T, n *nodes) {
	before, addr := n.usage(), n.HTTPAddrs[target]
	r := dialProtocol(t, addr, "http/1.1")
	r.send([]byte("GET /healthz HTTP/1.1\r\nHost: x\r\nX: " + strings.Repeat("x", 1<<20)))
	if !r.ended(patience) {
		t.Errorf("%s accepts a header of 1 MiB", addr)
	}

	defer closeAll(dialMany(t, addr, 500))
	// The node keeps the newest 256 of them.
	if now := n.usage(); now.Files > before.Files+256+moreFiles {
		t.Errorf("the nodes have %d open files, up from %d", now.Files, before.Files)
	}
	for range 10 {
		r := dialProtocol(t, addr, "http/1.1")
		must.NoError(t, r.Conn.(*tls.Conn).NetConn().(*net.TCPConn).SetReadBuffer(4<<10))
		r.send([]byte(strings.Repeat("GET /metrics HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer "+n.Token+"\r\n\r\n", 100)))
	}
	n.scrape(t, addr)
}

// scrape checks that a regular client gets the metrics.
func (n *nodes) scrape(t *testing.T, addr string) {
	t.Helper()
	client := &http.Client{Timeout: patience, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true,
	}}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+addr+"/metrics", nil)
	must.NoError(t, err)
	request.Header.Set("Authorization", "Bearer "+n.Token)
	reply, err := client.Do(request)
	if err != nil {
		t.Errorf("read the metrics: %v", err)
		return
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if err != nil || reply.StatusCode != http.StatusOK || !strings.Contains(string(body), "waypoint_raft_term") {
		t.Errorf("read the metrics: %s %v, %d bytes", reply.Status, err, len(body))
	}
}
