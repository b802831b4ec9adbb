package s3

import (
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
)

// flakiness fails some of the requests, in the ways in which stores do.
type flakiness struct {
	mu       sync.Mutex
	random   *rand.Rand // nil while no request fails
	oneIn    int
	failures int
}

// FailSome makes the store fail one in so many requests, chosen with a seed.
func (s *Store) FailSome(oneIn int, seed uint64) {
	s.flaky.mu.Lock()
	defer s.flaky.mu.Unlock()
	s.flaky.random, s.flaky.oneIn = rand.New(rand.NewPCG(seed, 0)), oneIn
}

// Failures returns how many requests FailSome has chosen so far.
func (s *Store) Failures() int {
	s.flaky.mu.Lock()
	defer s.flaky.mu.Unlock()
	return s.flaky.failures
}

// The ways in which a request fails.
const (
	noFailure = iota
	slowDown
	internalError
	lostAnswer  // the store does the work, and the connection breaks before or in the answer
	hiddenError // an error inside the status 200, which only the end of an upload in parts can have
)

func (f *flakiness) draw(r *http.Request) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.random == nil || f.random.IntN(f.oneIn) > 0 {
		return noFailure
	}
	f.failures++
	if r.Method == http.MethodPost && r.URL.Query().Has("uploadId") {
		return lostAnswer + f.random.IntN(2)
	}
	return slowDown + f.random.IntN(3)
}

func (f *flakiness) before(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		refuse := func(status int, code string) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.WriteHeader(status)
			_, _ = io.WriteString(w, "<Error><Code>"+code+"</Code><Message>Please try again.</Message></Error>")
		}
		switch f.draw(r) {
		case slowDown:
			refuse(http.StatusServiceUnavailable, "SlowDown")
		case internalError:
			refuse(http.StatusInternalServerError, "InternalError")
		case hiddenError:
			refuse(http.StatusOK, "InternalError")
		case lostAnswer:
			next.ServeHTTP(&halfWriter{ResponseWriter: w}, r)
			panic(http.ErrAbortHandler)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// halfWriter sends the first half of a body whose length is known, and drops all else.
type halfWriter struct {
	http.ResponseWriter
	written int
}

func (w *halfWriter) Write(p []byte) (int, error) {
	length, _ := strconv.Atoi(w.Header().Get("Content-Length"))
	if room := min(len(p), length/2-w.written); room > 0 {
		w.written += room
		_, _ = w.ResponseWriter.Write(p[:room])
		_ = http.NewResponseController(w.ResponseWriter).Flush()
	}
	return len(p), nil
}
