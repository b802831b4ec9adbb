package edge

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	// ticketName is the parameter of a private URL that opens it.
	ticketName = "waypoint_ticket"
	// cookieName is the cookie that a ticket becomes.
	cookieName = "waypoint_access"
	// ticketLifetime and cookieLifetime are how long they are valid.
	ticketLifetime = time.Minute
	cookieLifetime = 12 * time.Hour
)

// Ticket returns the URL of a host with a ticket, which opens it if it is private.
func (e *Edge) Ticket(host string) (string, error) {
	ticket, err := e.sign(ticketName, host, ticketLifetime)
	return e.URL(host) + "?" + ticketName + "=" + ticket, err
}

// sign returns a text that is valid for a purpose at a host: when it expires, in Unix seconds, a dot,
// and the HMAC-SHA256 of all that.
func (e *Edge) sign(purpose, host string, lifetime time.Duration) (string, error) {
	expires := strconv.FormatInt(e.cfg.Now().Add(lifetime).Unix(), 10)
	sum, err := e.mac(purpose, host, expires)
	return expires + "." + sum, err
}

func (e *Edge) valid(purpose, host, text string) bool {
	expires, sum, _ := strings.Cut(text, ".")
	want, err := e.mac(purpose, host, expires)
	if err != nil || !hmac.Equal([]byte(sum), []byte(want)) {
		return false
	}
	end, err := strconv.ParseInt(expires, 10, 64)
	return err == nil && e.cfg.Now().Unix() < end
}

func (e *Edge) mac(purpose, host, expires string) (string, error) {
	key, err := e.cfg.AccessKey()
	if err != nil {
		return "", err
	}
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(purpose + "\x00" + host + "\x00" + expires))
	// A new project gets the hosts of a destroyed one of its name, but must not accept the cookies for those.
	tx := e.cfg.Store.Read()
	hostname, _ := tx.FindHost(host)
	if generation := tx.Predecessor(hostname.GetApp().GetProject()).NextGeneration(); generation > 0 {
		mac.Write([]byte("\x00" + strconv.FormatUint(uint64(generation), 10)))
	}
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil)), nil
}

// admit reports whether the client may use a private host. If not, it has answered: one
// that comes with a ticket gets a cookie for it, and the URL without the ticket.
func (e *Edge) admit(w http.ResponseWriter, r *http.Request, host string) bool {
	if cookie, err := r.Cookie(cookieName); err == nil && e.valid(cookieName, host, cookie.Value) {
		return true
	}
	query := r.URL.Query()
	if r.Method != http.MethodGet || !e.valid(ticketName, host, query.Get(ticketName)) {
		privateURL(host).write(w, r)
		return false
	}
	value, err := e.sign(cookieName, host, cookieLifetime)
	if err != nil {
		privateURL(host).write(w, r)
		return false
	}
	http.SetCookie(w, &http.Cookie{
		Name: cookieName, Value: value, Path: "/", MaxAge: int(cookieLifetime.Seconds()),
		HttpOnly: true, Secure: e.secure(r), SameSite: http.SameSiteLaxMode,
	})
	query.Del(ticketName)
	to := *r.URL
	to.RawQuery = query.Encode()
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	http.Redirect(w, r, "/"+strings.TrimLeft(to.RequestURI(), "/"), http.StatusSeeOther) // "//x" is another host
	return false
}

// removeOwnCookies removes the cookies of this cluster, which are no app's business.
func removeOwnCookies(header http.Header) {
	lines := header["Cookie"]
	if !strings.Contains(strings.Join(lines, ";"), "waypoint") {
		return
	}
	delete(header, "Cookie")
	for _, line := range lines {
		var rest []string
		for part := range strings.SplitSeq(line, ";") {
			name, _, _ := strings.Cut(strings.TrimSpace(part), "=")
			if name != cookieName && !strings.HasPrefix(name, "__Host-waypoint") {
				rest = append(rest, strings.TrimSpace(part))
			}
		}
		if len(rest) > 0 {
			header["Cookie"] = append(header["Cookie"], strings.Join(rest, "; "))
		}
	}
}
