package edge

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"waypoint/internal/htpasswd"
)

// Limits for hashing passwords, which anybody can ask for.
const (
	// hashPause is the pause after a hash, as a multiple of the time that the hash took. It limits hashing to
	// a fifth of a core.
	hashPause          = 4
	hashWait           = 10 * time.Second // how long a request waits for its hash
	maxHashClients     = 250              // clients that wait at a time
	maxHashesPerClient = maxStreams       // requests of one client that wait at a time
	clientNetworkLen   = 64               // bits of an IPv6 address that tell clients apart
)

// users are the users whose passwords a site accepts.
type users struct {
	byName map[string]*user
	decoy  htpasswd.Hash // checked for unknown names, so that they take as long as known names
	salt   string
}

type user struct {
	hash     htpasswd.Hash
	accepted atomic.Pointer[[sha256.Size]byte] // a quick hash of the password that has matched
}

func newUsers(lines string) (*users, error) {
	hashes, err := htpasswd.Parse(lines)
	u := &users{byName: make(map[string]*user, len(hashes)), salt: rand.Text()}
	for name, hash := range hashes {
		u.byName[name] = &user{hash: hash}
		u.decoy = hash
	}
	return u, err
}

// accepts reports whether the password has matched before.
func (u *user) accepts(quick *[sha256.Size]byte) bool {
	if u == nil {
		return false
	}
	accepted := u.accepted.Load()
	return accepted != nil && subtle.ConstantTimeCompare(accepted[:], quick[:]) == 1
}

// verify reports whether a user has the password. Only the first request with the right password waits for a hash.
// Busy is true if the hasher had no time for the request.
func (u *users) verify(ctx context.Context, h *hasher, client netip.Addr, name, password string) (ok, busy bool) {
	found := u.byName[name]
	quick := sha256.Sum256([]byte(u.salt + password))
	accepted := func() bool { return found.accepts(&quick) }
	if accepted() {
		return true, false
	}
	hash := func() {
		if found == nil {
			u.decoy.Matches(password)
		} else if found.hash.Matches(password) {
			found.accepted.Store(&quick)
		}
	}
	busy = !h.run(ctx, client, accepted, hash)
	return accepted(), busy
}

// checkPassword returns a problem unless the request has the password of a user (RFC 7617). It removes an accepted
// password from the request, so that the app does not get it.
func (x *exchange) checkPassword(w http.ResponseWriter, r *http.Request, u *users) *problem {
	if name, password, given := r.BasicAuth(); given {
		client, _ := x.edge.clientAddr(r)
		ok, busy := u.verify(r.Context(), &x.edge.hasher, client, name, password)
		switch {
		case ok:
			r.Header.Del("Authorization")
			return nil
		case busy:
			return tooManyPasswords()
		}
	}
	w.Header().Set("WWW-Authenticate", `Basic realm="Restricted", charset="UTF-8"`)
	return needsPassword(x.host)
}

// hasher hashes the passwords of all sites, one at a time and with pauses. Clients take turns, so a client that
// guesses passwords delays each other client by only one hash.
type hasher struct {
	mu      sync.Mutex
	turn    chan struct{} // a semaphore: it holds a value during a hash and its pause
	clients map[netip.Addr]*hashClient
}

// hashClient is a client with requests that wait.
type hashClient struct {
	turn     chan struct{} // a semaphore: it holds a value while a request of the client awaits or has hasher.turn
	requests int
}

// run calls hash when it is the client's turn, unless done reports by then that another request has made the same
// hash. It returns false if too many requests wait, or if this request has waited for hashWait.
func (h *hasher) run(ctx context.Context, addr netip.Addr, done func() bool, hash func()) bool {
	if addr.Is6() {
		addr = netip.PrefixFrom(addr, clientNetworkLen).Masked().Addr()
	}
	client := h.join(addr)
	if client == nil {
		return false
	}
	defer h.leave(addr, client)
	ctx, cancel := context.WithTimeout(ctx, hashWait)
	defer cancel()
	if !takeTurn(ctx, client.turn) {
		return false
	}
	defer func() { <-client.turn }()
	if done() {
		return true
	}
	if !takeTurn(ctx, h.turn) {
		return false
	}
	began := time.Now()
	defer func() {
		pause := hashPause * time.Since(began)
		time.AfterFunc(pause, func() { <-h.turn })
	}()
	hash()
	return true
}

func takeTurn(ctx context.Context, turn chan struct{}) bool {
	select {
	case turn <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// join counts a request of a client. It returns nil if too many clients, or too many requests of this client, wait.
func (h *hasher) join(addr netip.Addr) *hashClient {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.turn == nil {
		h.turn = make(chan struct{}, 1)
		h.clients = map[netip.Addr]*hashClient{}
	}
	client := h.clients[addr]
	if client == nil && len(h.clients) < maxHashClients {
		client = &hashClient{turn: make(chan struct{}, 1)}
		h.clients[addr] = client
	}
	if client == nil || client.requests >= maxHashesPerClient {
		return nil
	}
	client.requests++
	return client
}

func (h *hasher) leave(addr netip.Addr, client *hashClient) {
	h.mu.Lock()
	defer h.mu.Unlock()
	client.requests--
	if client.requests == 0 {
		delete(h.clients, addr)
	}
}
