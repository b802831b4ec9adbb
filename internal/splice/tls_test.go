package splice

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"io"
	"net"
	"net/http/httptest"
	"testing"

	"waypoint/test/must"
)

// counted counts the calls of Write.
type counted struct {
	net.Conn
	writes int
}

func (c *counted) Write(p []byte) (int, error) {
	c.writes++
	return c.Conn.Write(p)
}

// secured returns both ends of a TLS connection, after the handshake.
func secured(t *testing.T) (client *TLSConn, below *counted, server *tls.Conn) {
	t.Helper()
	web := httptest.NewTLSServer(nil) // for its certificate
	web.Close()
	near, far := pair(t)
	server = tls.Server(far, &tls.Config{Certificates: web.TLS.Certificates})
	shaken := make(chan error, 1)
	go func() { shaken <- server.Handshake() }()
	below = &counted{Conn: near}
	client = TLSClient(below, &tls.Config{InsecureSkipVerify: true})
	must.NoError(t, client.Handshake())
	must.NoError(t, <-shaken)
	return client, below, server
}

func TestRecordsAreSentTogether(t *testing.T) {
	client, below, server := secured(t)
	var sent bytes.Buffer
	received := make(chan []byte, 1)
	go func() {
		got, _ := io.ReadAll(server) // compared with what was sent
		received <- got
	}()
	for _, size := range []int{1, maxRecord, maxRecord + 1, 10 * maxRecord, 5, 300 << 10} {
		part := make([]byte, size)
		_, _ = rand.Read(part) // never fails
		sent.Write(part)
		before := below.writes
		if n, err := client.Write(part); n != size || err != nil {
			t.Fatalf("Write of %d bytes: %d, %v", size, n, err)
		}
		if writes := below.writes - before; size > maxRecord && writes != 1 {
			t.Errorf("%d bytes needed %d writes", size, writes)
		}
	}
	must.NoError(t, client.CloseWrite())
	if got := <-received; !bytes.Equal(got, sent.Bytes()) {
		t.Errorf("received %d bytes, want the %d that were sent", len(got), sent.Len())
	}
}

func TestAFailedWriteOfRecordsIsAnError(t *testing.T) {
	client, below, _ := secured(t)
	below.Close()
	if n, err := client.Write(make([]byte, 4*maxRecord)); n != 0 || err == nil {
		t.Errorf("wrote %d bytes, %v", n, err)
	}
}
