package edge

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"waypoint/api/hostnamepb"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

const takesGzip = "Accept-Encoding: br, gzip"

func TestCompressionChangesOnlyWhatItMay(t *testing.T) {
	text := strings.Repeat("text ", 200)
	c := serving(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Etag", `"1"`)
		for name, values := range r.URL.Query() {
			w.Header()[name] = values
		}
		http.ServeContent(w, r, r.URL.Path, time.Time{}, strings.NewReader(text[:len(text)/len(r.URL.Path)*len("/a.html")]))
	})
	describe := func(method, target string, lines ...string) string {
		answer := c.ask(method, "web.localhost", target, lines...)
		body := answer.Body
		if answer.Header.Get("Content-Encoding") == "gzip" && method == http.MethodGet {
			var err error
			body, err = gzip.NewReader(body)
			must.NoError(t, err)
		}
		got, err := io.ReadAll(body)
		if err != nil || !strings.HasPrefix(text, string(got)) {
			t.Errorf("%s has the body %q, %v", target, got, err)
		}
		return fmt.Sprint(answer.StatusCode, " ", len(got), " ", answer.Header.Get("Etag"), answer.Header["Content-Encoding"], answer.Header["Vary"], answer.Header["Accept-Ranges"])
	}
	const (
		untouched  = `200 994 "1"[] [] [bytes]`
		plain      = `200 994 "1"[] [Accept-Encoding] [bytes]`
		compressed = `200 994 W/"1"[gzip] [Accept-Encoding] []`
	)
	if got := describe(http.MethodGet, "/a.html", takesGzip); got != untouched {
		t.Errorf("without the rule: %s", got)
	}
	c.rules(web, &hostnamepb.Rules{Compress: true}, "")
	for _, tc := range []struct{ target, lines, want string }{
		{"/a.html", takesGzip, compressed},
		{"/a.json", "Accept-Encoding: *", compressed},
		{"/a.html", "Accept-Encoding: br", plain},
		{"/a.html", "Accept-Encoding: *, GZIP; q=0.0", plain},
		{"/a.html", takesGzip + "\nCache-Control: no-transform", plain},
		{"/a.jpeg", takesGzip, untouched},
		{"/a-short-one.html", takesGzip, `200 406 "1"[] [] [bytes]`},
		{"/a.html?Content-Type=text/event-stream", takesGzip, untouched},
		{"/a.html?Content-Type=" + url.QueryEscape("application/grpc-web+json"), takesGzip, untouched},
		{"/a.html?Cache-Control=public,No-Transform", takesGzip, untouched},
		{"/a.html?Content-Encoding=br", takesGzip, `200 994 "1"[br] [] [bytes]`},
		{"/a.html?Vary=Cookie", takesGzip, `200 994 W/"1"[gzip] [Cookie Accept-Encoding] []`},
		{"/a.html?Vary=accept-encoding", takesGzip, `200 994 W/"1"[gzip] [accept-encoding] []`},
		{"/a.html", takesGzip + "\nRange: bytes=0-899", `206 900 "1"[] [] [bytes]`},
		{"/a.html", takesGzip + "\nIf-None-Match: W/\"1\"", `304 0 W/"1"[] [Accept-Encoding] []`},
		{"/a.html", `If-None-Match: "1"`, `304 0 "1"[] [Accept-Encoding] []`},
	} {
		if got := describe(http.MethodGet, tc.target, strings.Split(tc.lines, "\n")...); got != tc.want {
			t.Errorf("%s with %q: got %s, want %s", tc.target, tc.lines, got, tc.want)
		}
	}
	if got := describe(http.MethodHead, "/a.html", takesGzip); got != strings.Replace(compressed, "994", "0", 1) {
		t.Errorf("HEAD: %s", got)
	}
	c.edge.encoders.used.Add(maxCompressing)
	if got := describe(http.MethodGet, "/a.html", takesGzip); got != plain {
		t.Errorf("with too many at a time: %s", got)
	}
}

func TestCompressedPartsArriveAtOnceAndABrokenAnswerHasNoEnd(t *testing.T) {
	next := make(chan struct{})
	c := serving(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		fmt.Fprint(w, "first")
		_ = http.NewResponseController(w).Flush()
		select {
		case <-next:
		case <-time.After(wait.Scaled(limit)):
			t.Error("the first part has not arrived")
		}
		panic(http.ErrAbortHandler)
	})
	c.rules(web, &hostnamepb.Rules{Compress: true}, "")
	body, err := gzip.NewReader(c.ask(http.MethodGet, "web.localhost", "/", takesGzip).Body)
	must.NoError(t, err)
	first := make([]byte, len("first"))
	if _, err := io.ReadFull(body, first); err != nil || string(first) != "first" {
		t.Errorf("it begins with %q, %v", first, err)
	}
	close(next)
	if _, err := io.ReadAll(body); !errors.Is(err, io.ErrUnexpectedEOF) || c.edge.encoders.used.Load() != 0 {
		t.Errorf("it ends with %v, and %d encoders are in use", err, c.edge.encoders.used.Load())
	}
}
