package drain

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// standIn is an HTTP server that takes lines.
type standIn struct {
	*httptest.Server
	mu    sync.Mutex
	lines []string // "what is known of it | text"
}

// newStandIn reads the compressed requests of a type at a path with parse, unless answer has answered them.
func newStandIn(t *testing.T, path, contentType string, answer func(http.ResponseWriter, *http.Request) bool, parse func([]byte) ([]string, error)) *standIn {
	s := &standIn{}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body []byte
		var lines []string
		plain, err := gzip.NewReader(r.Body)
		if err == nil {
			body, err = io.ReadAll(plain)
		}
		if err == nil {
			lines, err = parse(body)
		}
		if err != nil || r.Method != http.MethodPost || r.URL.RequestURI() != path || r.Header.Get("Content-Type") != contentType || r.Header.Get("Content-Encoding") != "gzip" {
			t.Errorf("%s %s with %v: %v", r.Method, r.URL, r.Header, err)
		}
		if answer == nil || !answer(w, r) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.lines = append(s.lines, lines...)
		}
	}))
	t.Cleanup(s.Close)
	return s
}

func (s *standIn) all() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.lines)
}

func (s *standIn) texts() (texts []string) {
	for _, line := range s.all() {
		_, text, _ := strings.Cut(line, " | ")
		texts = append(texts, text)
	}
	return texts
}

// newLokiStandIn is not Loki, of which Debian has no package. It reads requests as the reference of its HTTP API
// describes them: labels and pairs of strings, the first with nanoseconds.
func newLokiStandIn(t *testing.T, answer func(http.ResponseWriter, *http.Request) bool) *standIn {
	return newStandIn(t, "/loki/api/v1/push", "application/json", answer, func(body []byte) (lines []string, err error) {
		var push struct {
			Streams []struct {
				Stream map[string]string
				Values [][]string
			}
		}
		err = json.Unmarshal(body, &push)
		for _, stream := range push.Streams {
			for _, value := range stream.Values {
				if _, err := strconv.ParseInt(value[0], 10, 64); err != nil || len(value) != 2 {
					return nil, fmt.Errorf("invalid entry %q", value)
				}
				lines = append(lines, fmt.Sprint(stream.Stream, " ", value[0], " | ", value[1]))
			}
		}
		return lines, err
	})
}

func TestLokiStandInGetsLabelsAndCredentials(t *testing.T) {
	t.Parallel()
	loki := newLokiStandIn(t, func(_ http.ResponseWriter, r *http.Request) bool {
		if user, password, _ := r.BasicAuth(); user != "7" || password != "p@ss" || r.Header.Get("X-Scope-OrgID") != "a b" {
			t.Errorf("the headers are %v", r.Header)
		}
		return false
	})
	start(t, Loki, strings.Replace(loki.URL, "//", "//7:p%40ss@", 1)+"/loki/api/v1/push?header=X-Scope-OrgID:a%20b", nil).writeEachKind()
	equal(t, loki.all(),
		"map[app:web deployment:v3 instance:I node:n1 project:shop source:stdout workspace:default] 1800000000123456789 | \"ü\uFFFD\n5 <1>",
		"map[app:web deployment:v3 instance:I node:n1 project:shop source:stderr workspace:default] 1800000000123456789 | begun",
		"map[app:web deployment:v3 node:n1 project:shop source:edge workspace:default] 1800000000123456789 | GET /cart 200 0s 0 B 192.0.2.7")
}
