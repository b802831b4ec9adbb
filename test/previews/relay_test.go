//go:build previews

package previews

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
)

// relay stands between Gitea and the servers, so that a test can lose and repeat webhooks.
type relay struct {
	targets []string // the webhook's URL at each server
	loses   atomic.Bool

	mu   sync.Mutex
	seen []webhook
}

type webhook struct {
	header http.Header
	body   []byte
}

func (r *relay) ServeHTTP(_ http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	if err != nil {
		return
	}
	hook := webhook{request.Header.Clone(), body}
	r.mu.Lock()
	r.seen = append(r.seen, hook)
	r.mu.Unlock()
	if !r.loses.Load() {
		r.send(hook)
	}
}

// send tries one server after the other, and reports whether one has accepted the webhook.
func (r *relay) send(hook webhook) bool {
	return slices.ContainsFunc(r.targets, func(url string) bool {
		request, err := http.NewRequest(http.MethodPost, url, bytes.NewReader(hook.body))
		if err != nil {
			return false
		}
		request.Header = hook.header
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return false
		}
		response.Body.Close()
		return response.StatusCode < http.StatusMultipleChoices
	})
}

// replay sends all webhooks so far again, the newest first. It returns how many were accepted.
func (r *relay) replay() (accepted int) {
	r.mu.Lock()
	seen := slices.Clone(r.seen)
	r.mu.Unlock()
	for _, hook := range slices.Backward(seen) {
		if r.send(hook) {
			accepted++
		}
	}
	return accepted
}
