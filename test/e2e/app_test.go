package e2e

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/coder/websocket"
)

const (
	// appCommand makes this binary a web app.
	appCommand = "app"
	// contentSize is that of a download, in bytes. It is more than the buffers on the way to a
	// client that does not read.
	contentSize = 50 << 20
)

// serveApp serves what the tests of clients need, on PORT.
func serveApp() int {
	reported := make(chan struct{}, 1) // by the page
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, page) })
	mux.HandleFunc("GET /client", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RemoteAddr) })
	mux.HandleFunc("GET /events", sendEvents)
	mux.HandleFunc("GET /websocket", echoMessages)
	mux.HandleFunc("GET /content", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", strconv.Itoa(contentSize))
		_, _ = io.CopyN(w, content(), contentSize) // the client finds out
	})
	mux.HandleFunc("POST /content", func(w http.ResponseWriter, r *http.Request) {
		n, err := compare(r.Body, content(), contentSize)
		fmt.Fprintln(w, n, err)
	})
	mux.HandleFunc("POST /text", func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) })
	mux.HandleFunc("POST /reported", func(http.ResponseWriter, *http.Request) { reported <- struct{}{} })
	mux.HandleFunc("GET /image", func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-reported:
		case <-r.Context().Done():
		}
	})
	fmt.Fprintln(os.Stderr, http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), mux))
	return 1
}

// content returns the beginning of a download or an upload. It does not end.
func content() io.Reader { return rand.NewChaCha8([32]byte{}) }

// compare reads at most size bytes and returns how many of them are wanted.
func compare(r, wanted io.Reader, size int64) (n int64, err error) {
	got, want := make([]byte, 32<<10), make([]byte, 32<<10)
	for n < size {
		read, err := r.Read(got[:min(size-n, int64(len(got)))])
		if _, err := io.ReadFull(wanted, want[:read]); err != nil {
			return n, err
		}
		if !bytes.Equal(got[:read], want[:read]) {
			return n, fmt.Errorf("the content differs within %d bytes from %d on", read, n)
		}
		if n += int64(read); err != nil && n < size {
			return n, err
		}
	}
	return n, nil
}

// sendEvents sends three server-sent events.
func sendEvents(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for i := range 3 {
		fmt.Fprintf(w, "data: %d\n\n", i+1)
		_ = http.NewResponseController(w).Flush()
		<-tick.C
	}
	<-r.Context().Done() // a page connects again when the stream ends
}

// echoMessages returns each message on a WebSocket.
func echoMessages(w http.ResponseWriter, r *http.Request) {
	conn, err := websocket.Accept(w, r, nil)
	if err != nil {
		return // it has answered
	}
	defer conn.CloseNow()
	conn.SetReadLimit(-1)
	for {
		kind, message, err := conn.Read(r.Context())
		if err != nil {
			return
		}
		if string(message) == "close" {
			_ = conn.Close(4001, "as you wish")
			return
		}
		if conn.Write(r.Context(), kind, message) != nil {
			return
		}
	}
}

// page uses everything that a page can, then reports: only then its image is there, and a
// browser has loaded it.
const page = `<!doctype html>
<title>clients</title>
<pre id="log"></pre>
<img src="/image">
<script>
const log = text => document.getElementById("log").textContent += text + "\n"
async function use() {
  const answer = await fetch("/text", {method: "POST", body: "posted"})
  log("fetch: " + await answer.text())
  await new Promise((done, failed) => {
    const events = new EventSource("/events")
    events.onerror = () => failed("events")
    events.onmessage = event => {
      log("event: " + event.data)
      if (event.data == "3") { events.close(); done() }
    }
  })
  await new Promise(done => {
    const socket = new WebSocket(location.origin.replace("http", "ws") + "/websocket")
    socket.onopen = () => socket.send("from " + location.protocol)
    socket.onmessage = event => { log("message: " + event.data); socket.send("close") }
    socket.onclose = event => { log("closed: " + event.code + " " + event.reason); done() }
  })
}
use().catch(error => log("failed: " + error)).finally(() => fetch("/reported", {method: "POST"}))
</script>
`
