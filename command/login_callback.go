package command

import (
	"crypto/subtle"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"sync"

	"waypoint/api/authpb"
	"waypoint/internal/sso"
)

// callback answers the browser that the provider sends back to "waypoint login".
type callback struct {
	state  string                                  // the random value of this login, which the provider sends back
	finish func(url.Values) (*authpb.Token, error) // exchanges the provider's answer for a token

	once  sync.Once
	done  chan struct{} // closed when token or err is set, and the browser has its answer
	token *authpb.Token
	err   error
}

// ServeHTTP implements http.Handler. Any web page can send requests to this port, so a request without the right
// state changes nothing.
func (c *callback) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	hasState := subtle.ConstantTimeCompare([]byte(query.Get("state")), []byte(c.state)) == 1
	if r.URL.Path != sso.CallbackPath || !hasState {
		http.Error(w, `This is not the login that "waypoint login" waits for. Open the link that it has printed.`,
			http.StatusBadRequest)
		return
	}
	c.once.Do(func() {
		defer close(c.done)
		c.token, c.err = c.finish(query)
		status := http.StatusOK
		text := "You are logged in to Waypoint. Close this page and return to your terminal.\n"
		if c.err != nil {
			status = http.StatusForbidden
			text = "The login to Waypoint has failed: " + c.err.Error() + "\n"
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		// The server is closed right after this answer. The length tells the browser that the answer is complete.
		w.Header().Set("Content-Length", strconv.Itoa(len(text)))
		w.WriteHeader(status)
		_, _ = io.WriteString(w, text) // The terminal shows the result too.
		_ = http.NewResponseController(w).Flush()
	})
}
