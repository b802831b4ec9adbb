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
	hashPause        = 4 // times as long as a hash took passes before the next one: a fifth of a core
	hashWait         = 10 * time.Second
	maxHashClients   = 250        // networks that wait
	maxHashesOfOne   = maxStreams // requests of one of them
	clientNetworkLen = 64         // bits of an IPv6 address that tell clients apart
)

// users are those of a site.
type users struct {
	byName map[string]*user
	decoy  htpasswd.Hash // for unknown names, so that they take as long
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
		u.byName[name], u.decoy = &user{hash: hash}, hash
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

// verify reports whether a user has the password. Only the first request with it waits for a hash.
func (u *users) verify(ctx context.Context, h *hasher, client netip.Addr, name, password string) (ok, busy bool) {
	found, quick := u.byName[name], sha256.Sum256([]byte(u.salt+password))
	accepted := func() bool { return found.accepts(&quick) }
	if accepted() {
		return true, false
	}
	busy = !h.run(ctx, client, accepted, func() {
		if found == nil {
			u.decoy.Matches(password)
		} else if found.hash.Matches(password) {
			found.accepted.Store(&quick)
		}
	})
	return accepted(), busy
}

// checkPassword returns a problem unless the request has the password of a user (RFC 7617), which the app then does not get.
func (x *exchange) checkPassword(w http.ResponseWriter, r *http.Request, u *users) *problem {
	if name, password, given := r.BasicAuth(); given {
		client, _ := x.edge.clientAddr(r)
		switch ok, busy := u.verify(r.Context(), &x.edge.hasher, client, name, password); {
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

// hasher hashes the passwords of all sites, one at a time and with pauses. Clients take turns, so one that guesses delays each
// of the others by one hash.
type hasher struct {
	mu      sync.Mutex
	turn    chan struct{} // has a value during a hash and its pause
	clients map[netip.Addr]*hashClient
}

// hashClient is a client with requests that wait.
type hashClient struct {
	turn     chan struct{} // has a value while one of them waits for hasher.turn or has it
	requests int
}

// run calls hash in the client's turn, unless done says by then that another request has. It returns false if too many wait,
// or for too long.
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
	defer func() { time.AfterFunc(hashPause*time.Since(began), func() { <-h.turn }) }()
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

// join counts a request of a client. It returns nil if there are too many.
func (h *hasher) join(addr netip.Addr) *hashClient {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.turn == nil {
		h.turn, h.clients = make(chan struct{}, 1), map[netip.Addr]*hashClient{}
	}
	client := h.clients[addr]
	if client == nil && len(h.clients) < maxHashClients {
		client = &hashClient{turn: make(chan struct{}, 1)}
		h.clients[addr] = client
	}
	if client == nil || client.requests >= maxHashesOfOne {
		return nil
	}
	client.requests++
	return client
}

func (h *hasher) leave(addr netip.Addr, client *hashClient) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if client.requests--; client.requests == 0 {
		delete(h.clients, addr)
	}
}
