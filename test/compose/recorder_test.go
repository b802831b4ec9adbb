//go:build compose

package compose

import (
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// recorder is a server to which services report what they do, so that the tests need not ask the tool under test.
// A request for /did/EVENT records an event, and one for /after/EVENT fails until that event has been recorded.
type recorder struct {
	url string

	mu  sync.Mutex
	all []string
}

func startRecorder(t *testing.T) *recorder {
	r := &recorder{}
	mux := http.NewServeMux()
	mux.HandleFunc("/did/{event}", func(_ http.ResponseWriter, request *http.Request) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.all = append(r.all, request.PathValue("event"))
	})
	mux.HandleFunc("/after/{event}", func(w http.ResponseWriter, request *http.Request) {
		if r.count(request.PathValue("event")) == 0 {
			w.WriteHeader(http.StatusNotFound)
		}
	})
	listener, err := net.Listen("tcp", dockerd.Addr(t)+":0")
	must.NoError(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: mux}}
	server.Start()
	t.Cleanup(server.Close)
	r.url = server.URL
	return r
}

// events returns the events in their order.
func (r *recorder) events() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.all)
}

func (r *recorder) count(event string) int {
	return len(slices.DeleteFunc(r.events(), func(other string) bool { return other != event }))
}
