package edge

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/fsm/state"
	"waypoint/internal/task"
)

const (
	// userHeader tells an app who has logged in.
	userHeader = "X-Waypoint-User"
	// tokenWait is how long a request waits for a token that may just have been made on another node.
	tokenWait = 2 * time.Second
)

// visitor is a user who has passed the login of an app.
type visitor struct {
	cfg     *Config
	tokenID string
	app     *apppb.Ref
	name    string // the value of userHeader
}

// findVisitor returns the holder of a token, or nil if the token does not admit to the app.
func findVisitor(ctx context.Context, cfg *Config, tokenID string, app *apppb.Ref) *visitor {
	deadline := time.Now().Add(tokenWait)
	for time.Now().Before(deadline) && ctx.Err() == nil {
		changed := state.NewWatchSet()
		if cfg.Store.Read().Watch(changed).Token(tokenID) != nil {
			break
		}
		changed.WaitTimeout(ctx, time.Until(deadline))
	}
	tx := cfg.Store.Read()
	token := tx.Token(tokenID)
	v := &visitor{cfg: cfg, tokenID: tokenID, app: app, name: url.PathEscape(token.GetSubject())}
	if v.timeLeft(tx) <= 0 {
		return nil
	}
	// Even a viewer can make a token with the subject of somebody else.
	if issuer := tx.IssuerOf(token); issuer != token.GetSubject() {
		v.name += " (via " + url.PathEscape(issuer) + ")"
	}
	return v
}

// timeLeft returns for how long the visitor is admitted at least, unless the state changes.
func (v *visitor) timeLeft(tx *state.Tx) time.Duration {
	token := tx.Token(v.tokenID)
	switch {
	case !tx.MayVisit(token, v.app):
		return 0
	case token.GetExpiresAt() == nil:
		return cookieLifetime
	}
	left := token.GetExpiresAt().AsTime().Sub(v.cfg.Now())
	if v.cfg.HeldStep != nil {
		left -= v.cfg.HeldStep()
	}
	return left
}

// watch returns a context that ends with the visitor's token, so that no WebSocket or stream outlives the token.
func (v *visitor) watch(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching task.WaitGroup
	watching.Go(func() {
		defer cancel()
		for ctx.Err() == nil {
			changed := state.NewWatchSet()
			left := v.timeLeft(v.cfg.Store.Read().Watch(changed))
			if left <= 0 {
				return
			}
			changed.WaitTimeout(ctx, left)
		}
	})
	return ctx, func() {
		cancel()
		watching.Wait()
	}
}

// rewriteForLogin names the visitor in the request for the app, and removes the headers that lead around a login.
func (x *exchange) rewriteForLogin(out *http.Request) {
	if x.visitor != nil {
		out.Header.Set(userHeader, x.visitor.name)
	}
	// After a switch to HTTP/2, the client could send the app any path and any header.
	if x.route.private && strings.Contains(strings.ToLower(out.Header.Get("Upgrade")), "h2") {
		out.Header.Del("Upgrade")
		out.Header.Del("Connection")
	}
	if x.exception == "" {
		return
	}
	for name := range out.Header {
		switch strings.ToLower(strings.Map(hyphenForPunctuation, name)) {
		case "x-original-url", "x-rewrite-url": // Some frameworks take the path from these.
			delete(out.Header, name)
		}
	}
}
