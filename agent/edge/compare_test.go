package edge

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

// comparedApp answers in all the ways that HTTP/1.1 knows.
func comparedApp() http.HandlerFunc {
	mux := http.NewServeMux()
	mux.HandleFunc("/file", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", `"v1"`)
		http.ServeContent(w, r, "file.bin", time.Unix(1e9, 0), strings.NewReader(strings.Repeat("0123456789", 30_000)))
	})
	mux.HandleFunc("/headers", func(w http.ResponseWriter, _ *http.Request) {
		w.Header()["Set-Cookie"] = []string{"a=1; Path=/", "b=2; HttpOnly", "waypoint_mine=3"}
		w.Header().Set("Content-Encoding", "gzip") // it is not, which is for the client to find out
		w.Header().Set("X-Long", strings.Repeat("x", 100_000))
		w.WriteHeader(http.StatusTeapot)
		fmt.Fprint(w, "short and stout")
	})
	mux.HandleFunc("/hints", func(w http.ResponseWriter, _ *http.Request) {
		for _, code := range []int{http.StatusProcessing, http.StatusEarlyHints, http.StatusEarlyHints} {
			w.Header().Add("Link", fmt.Sprintf("</%d.css>; rel=preload", code))
			w.WriteHeader(code)
		}
		fmt.Fprint(w, "page")
	})
	mux.HandleFunc("/stream", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Trailer", "Sum")
		for i := range 5 {
			fmt.Fprint(w, strings.Repeat("x", i*10_000))
			w.(http.Flusher).Flush()
		}
		w.Header().Set("Sum", "100000")
	})
	mux.HandleFunc("/refuse", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
	})
	mux.HandleFunc("/empty", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	mux.HandleFunc("/old", func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			panic(err)
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.0 200 OK\r\nDate: today\r\nContent-Type: text/plain\r\n\r\nuntil the end of the connection")
	})
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Date", "today") // the app's clock counts
		if strings.HasPrefix(r.URL.Path, "/seen/") {
			seen(w, r) // the mux would redirect some paths
		} else {
			mux.ServeHTTP(w, r)
		}
	}
}

// seen answers with everything that the app knows about the request.
func seen(w http.ResponseWriter, r *http.Request) {
	sum := sha256.New()
	size, err := io.Copy(sum, r.Body)
	fmt.Fprintf(w, "%s %s %s\n%d %v, %d bytes, %x, %v\n%v\n", r.Method, r.RequestURI, r.Host, r.ContentLength, r.TransferEncoding, size, sum.Sum(nil), err, r.Trailer)
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		if name != "Connection" && !strings.HasPrefix(name, "X-Forwarded-") {
			fmt.Fprintf(w, "%s: %q\n", name, r.Header[name])
		}
	}
}

// comparedAnswer is what of an answer does not depend on the connection.
type comparedAnswer struct {
	code    int
	header  http.Header
	body    string
	err     error
	trailer http.Header
}

// answers sends a request and returns the answers to it, of which only the last one is not
// informational. The body is sent when the server wants it if the head expects that.
func answers(t *testing.T, addr, head, body string) (list []comparedAnswer) {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	must.NoError(t, err)
	defer conn.Close()
	must.NoError(t, conn.SetDeadline(time.Now().Add(wait.Scaled(limit))))
	text := strings.ReplaceAll(head, "\n", "\r\n") + "\r\nHost: web.localhost\r\nConnection: close\r\n\r\n"
	if !strings.Contains(head, "Expect") {
		text += body
	}
	if _, err := io.WriteString(conn, text); err != nil {
		t.Fatal(err)
	}
	method, _, _ := strings.Cut(head, " ")
	for in := bufio.NewReader(conn); ; {
		answer, err := http.ReadResponse(in, &http.Request{Method: method})
		if err != nil {
			t.Fatalf("after %d answers: %v", len(list), err)
		}
		text, err := io.ReadAll(answer.Body)
		answer.Header.Del("Connection")
		list = append(list, comparedAnswer{answer.StatusCode, answer.Header, string(text), err, answer.Trailer})
		if answer.StatusCode >= 200 {
			return list
		}
		if answer.StatusCode == http.StatusContinue {
			if _, err := io.WriteString(conn, body); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestClientsAreToldOnceToContinue(t *testing.T) {
	c := serving(t, func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusContinue)
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(http.StatusContinue)
	})
	if got := answers(t, c.addr, "POST / HTTP/1.1\nExpect: 100-continue\nContent-Length: 5", "hello"); len(got) != 2 {
		t.Errorf("the answers are %v", got)
	}
}

// TestAnswersAreThoseOfTheApp sends each request to the app itself and through the edge.
func TestAnswersAreThoseOfTheApp(t *testing.T) {
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	app := c.start("i1", "d1", comparedApp()).Listener.Addr().String()
	c.release("d1")
	large := strings.Repeat("body ", 100_000)
	for _, tt := range []struct{ head, body string }{
		{"GET /seen/ HTTP/1.1", ""},
		{"GET /seen/?a=1&&b=%zz;c HTTP/1.1", ""},
		{"GET /seen/%41|b%2Fc//d/../e%20?x=|&y=%2F HTTP/1.1", ""},
		{"GET /seen/ HTTP/1.1\nAccept: a\nAccept: b\nCookie: a=1\nCookie: b=2\nTE: trailers\nX-Empty:", ""},
		{"GET /seen/with-a-body HTTP/1.1\nContent-Length: 4", "body"},
		{"POST /seen/ HTTP/1.1\nContent-Length: 0", ""},
		{"POST /seen/ HTTP/1.1\nContent-Length: 500000", large},
		{"POST /seen/chunked HTTP/1.1\nTransfer-Encoding: chunked\nTrailer: Sum", "3\r\nabc\r\n5;x=y\r\ndefgh\r\n0\r\nSum: 8\r\n\r\n"},
		{"PUT /seen/expects HTTP/1.1\nExpect: 100-continue\nContent-Length: 500000", large},
		{"PURGE /seen/ HTTP/1.1", ""},
		{"POST /refuse HTTP/1.1\nExpect: 100-continue\nContent-Length: 500000", large},
		{"GET /file HTTP/1.1", ""},
		{"HEAD /file HTTP/1.1", ""},
		{"GET /file HTTP/1.1\nRange: bytes=100000-200000", ""},
		{"GET /file HTTP/1.1\nRange: bytes=-5\nIf-Range: \"v1\"", ""},
		{"GET /file HTTP/1.1\nRange: bytes=300000-", ""},
		{"GET /file HTTP/1.1\nIf-None-Match: \"v1\"", ""},
		{"GET /headers HTTP/1.1", ""},
		{"GET /hints HTTP/1.1", ""},
		{"GET /stream HTTP/1.1\nTE: trailers", ""},
		{"HEAD /headers HTTP/1.1", ""},
		{"DELETE /empty HTTP/1.1", ""},
		{"GET /old HTTP/1.1", ""},
	} {
		want, got := answers(t, app, tt.head, tt.body), answers(t, c.addr, tt.head, tt.body)
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s\ngot  %.1500v\nwant %.1500v", tt.head, fmt.Sprint(got), fmt.Sprint(want))
		}
	}
}
