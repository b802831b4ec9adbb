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
	state  string
	finish func(url.Values) (*authpb.Token, error)

	once sync.Once
	done chan struct{} // closed when made or err is set, and the browser has its answer
	made *authpb.Token
	err  error
}

// ServeHTTP implements http.Handler. Any web page can send requests here: those without the state change nothing.
func (c *callback) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	if r.URL.Path != sso.CallbackPath || subtle.ConstantTimeCompare([]byte(query.Get("state")), []byte(c.state)) != 1 {
		http.Error(w, "This is not the login that \"waypoint login\" waits for. Open the link that it has printed.", http.StatusBadRequest)
		return
	}
	c.once.Do(func() {
		defer close(c.done)
		status, text := http.StatusOK, "You are logged in to Waypoint. Close this page and return to your terminal.\n"
		if c.made, c.err = c.finish(query); c.err != nil {
			status, text = http.StatusForbidden, "The login to Waypoint has failed: "+c.err.Error()+"\n"
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Content-Length", strconv.Itoa(len(text))) // the connection is closed right after it
		w.WriteHeader(status)
		_, _ = io.WriteString(w, text) // the terminal says the same
		_ = http.NewResponseController(w).Flush()
	})
}
