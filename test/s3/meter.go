package s3

import (
	"net/http"
	"strings"
	"sync"
)

// Traffic is a sum of requests, and of the bytes of their bodies.
type Traffic struct{ Requests, Uploaded, Downloaded int64 }

// meter has the traffic of each URL.
type meter struct {
	mu    sync.Mutex
	byURL map[string]Traffic // nil while nothing is measured
}

// Measure returns the traffic during a function, of the URLs that contain a text. Calls must not overlap.
func (s *Store) Measure(text string, during func()) (sum Traffic) {
	for url, traffic := range s.MeasureEach(during) {
		if strings.Contains(url, text) {
			sum = sum.plus(traffic)
		}
	}
	return sum
}

// MeasureEach is like Measure, for each URL by itself.
func (s *Store) MeasureEach(during func()) map[string]Traffic {
	s.meter.swap(map[string]Traffic{})
	during()
	return s.meter.swap(nil)
}

func (t Traffic) plus(other Traffic) Traffic {
	return Traffic{t.Requests + other.Requests, t.Uploaded + other.Uploaded, t.Downloaded + other.Downloaded}
}

func (m *meter) swap(next map[string]Traffic) map[string]Traffic {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.byURL
	m.byURL = next
	return before
}

// add reports whether traffic is being measured.
func (m *meter) add(r *http.Request, traffic Traffic) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byURL != nil {
		m.byURL[r.RequestURI] = m.byURL[r.RequestURI].plus(traffic)
	}
	return m.byURL != nil
}

func (m *meter) before(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if m.add(r, Traffic{Requests: 1, Uploaded: max(r.ContentLength, 0)}) {
			w = meteredWriter{w, m, r}
		}
		next.ServeHTTP(w, r)
	})
}

type meteredWriter struct {
	http.ResponseWriter
	meter   *meter
	request *http.Request
}

func (w meteredWriter) Write(p []byte) (int, error) {
	w.meter.add(w.request, Traffic{Downloaded: int64(len(p))})
	return w.ResponseWriter.Write(p)
}
