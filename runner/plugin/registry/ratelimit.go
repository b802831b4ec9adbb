package registry

import (
	"net/http"
	"strconv"
	"sync"
	"time"

	"waypoint/errs"
	"waypoint/internal/task"
)

const (
	// maxRetryAfter is the longest pause that a lookup makes for a registry.
	maxRetryAfter = 20 * time.Second
	// RetryPause is the pause after the status 429 of a registry that names none.
	RetryPause = 2 * time.Second
	// maxAnswer is how many bytes of one answer a lookup reads. Some registries list all tags in one answer.
	maxAnswer = 64 << 20
)

// rateLimited is a transport for requests that can be put off. After the status 429 it repeats a request once, unless the
// server asks for a long pause. After that, it sends nothing more to that server.
type rateLimited struct {
	next    http.RoundTripper
	refused *sync.Map // has the errors of such servers by their hosts
}

// RoundTrip implements http.RoundTripper.
func (r rateLimited) RoundTrip(req *http.Request) (*http.Response, error) {
	return r.send(req, req.Body == nil)
}

func (r rateLimited) send(req *http.Request, mayRepeat bool) (*http.Response, error) {
	if refusal, ok := r.refused.Load(req.URL.Host); ok {
		return nil, refusal.(error)
	}
	resp, err := r.next.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusTooManyRequests {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxAnswer)
		return resp, nil
	}
	resp.Body.Close()
	pause, isKnown := retryAfter(resp.Header.Get("Retry-After"))
	if mayRepeat && pause <= maxRetryAfter {
		if !isKnown {
			pause = RetryPause
		}
		if err := task.Sleep(req.Context(), pause); err != nil {
			return nil, err
		}
		return r.send(req, false)
	}
	when := "later"
	if pause > 0 {
		when = "in " + pause.Round(time.Second).String()
	}
	refusal := errs.New(errs.Exhausted, "the registry's rate limit is reached: try again %s", when)
	r.refused.Store(req.URL.Host, refusal)
	return nil, refusal
}

// retryAfter reads the header Retry-After, which has seconds or a date.
func retryAfter(value string) (_ time.Duration, ok bool) {
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second, true
	}
	at, err := http.ParseTime(value)
	return max(time.Until(at), 0), err == nil
}
