// Package webhook receives the messages with which GitHub, GitLab, Bitbucket and others say that
// something was pushed, or that a pull request has changed. Their content is not read: a message that proves to know
// the project's secret makes the cluster look for new commits and pull requests, as it does every hour anyway.
package webhook

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/errs"
)

const (
	maxBody = 32 << 20 // bytes; a body is only hashed, not kept in memory
	maxSeen = 1024     // deliveries that are remembered
	// pollTimeout is less than the time that senders wait for an answer.
	pollTimeout = 8 * time.Second
)

// Config is what the handler needs of its node.
type Config struct {
	// Path is the prefix of the paths to which messages are sent. The name of a project follows it.
	Path string
	// Secret returns the secret of a project, or nil if the project takes no messages.
	Secret func(project string) ([]byte, error)
	// Poll makes the cluster ask the project's repository.
	Poll   func(ctx context.Context, project string) error
	Logger hclog.Logger
}

// Handler answers the requests below a path.
type Handler struct {
	cfg Config

	mu    sync.Mutex
	seen  map[string]bool // deliveries, by project and ID
	order []string        // keys of seen, oldest first
}

// New returns the handler.
func New(cfg Config) *Handler { return &Handler{cfg: cfg, seen: map[string]bool{}} }

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	project := strings.TrimPrefix(r.URL.Path, h.cfg.Path)
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		http.Error(w, "webhooks are sent with POST", http.StatusMethodNotAllowed)
		return
	}
	if r.ContentLength > maxBody {
		refuseSize(w)
		return
	}
	secret, err := h.cfg.Secret(project)
	if err != nil {
		h.cfg.Logger.Error("cannot check a webhook", "project", project, "error", err)
		http.Error(w, "this server cannot check the secret: try again", http.StatusServiceUnavailable)
		return
	}
	// The body is hashed even without a secret, so that the time of the answer does not reveal projects.
	proof := newProof(r, secret)
	if _, err := io.Copy(proof, http.MaxBytesReader(w, r.Body, maxBody)); err != nil {
		var tooLarge *http.MaxBytesError
		if errors.As(err, &tooLarge) {
			refuseSize(w)
		} else {
			http.Error(w, "the message is incomplete: send it again", http.StatusBadRequest)
		}
		return
	}
	if err := proof.check(time.Now()); err != nil {
		http.Error(w, err.Error(), http.StatusForbidden)
		return
	}
	delivery := project + "\n" + deliveryID(r.Header)
	if h.isKnown(delivery) {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), pollTimeout)
	defer cancel()
	if err := h.cfg.Poll(ctx, project); err != nil {
		h.cfg.Logger.Warn("cannot poll a repository for a webhook", "project", project, "error", err)
		status := http.StatusInternalServerError
		if errs.Is(err, errs.Unavailable) {
			status = http.StatusServiceUnavailable
		}
		http.Error(w, "the cluster cannot do this now: try again", status)
		return
	}
	h.remember(delivery)
	w.WriteHeader(http.StatusNoContent)
}

func refuseSize(w http.ResponseWriter) {
	http.Error(w, "the message is larger than 32 MiB", http.StatusRequestEntityTooLarge)
}

// deliveryID returns what identifies a message when it is sent again, "" if nothing does.
func deliveryID(header http.Header) string {
	headers := []string{
		"X-GitHub-Delivery", "X-Gitea-Delivery", "X-Forgejo-Delivery", "Webhook-Id", "Idempotency-Key",
		"X-Gitlab-Event-UUID", "X-Request-UUID",
	}
	for _, name := range headers {
		if id := header.Get(name); id != "" {
			return id[:min(len(id), 64)]
		}
	}
	return ""
}

func (h *Handler) isKnown(delivery string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.seen[delivery]
}

// remember notes a delivery that has an ID.
func (h *Handler) remember(delivery string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	hasID := !strings.HasSuffix(delivery, "\n")
	if !hasID || h.seen[delivery] {
		return
	}
	h.seen[delivery] = true
	h.order = append(h.order, delivery)
	if len(h.order) > maxSeen {
		delete(h.seen, h.order[0])
		h.order = h.order[1:]
	}
}
