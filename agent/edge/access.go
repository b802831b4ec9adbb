package edge

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// ticketName is the query parameter that carries the ticket for a private URL.
	ticketName = "waypoint_ticket"
	// cookieName is the cookie that a client gets in exchange for a ticket.
	cookieName = "waypoint_access"
	// ticketLifetime and cookieLifetime are how long a ticket and a cookie are valid.
	ticketLifetime = time.Minute
	cookieLifetime = 12 * time.Hour
	// maxCookies bounds the signatures that are checked for one request.
	maxCookies = 4
)

// Ticket returns the URL of a host with a ticket, which admits the client if the host is private.
func (e *Edge) Ticket(host string) (string, error) {
	ticket, err := e.sign(ticketName, host, ticketLifetime)
	return e.ShownURL(host) + "?" + ticketName + "=" + ticket, err
}

// sign returns a text that is valid for a purpose at a host. The text consists of its expiry in Unix seconds,
// a dot, and the HMAC-SHA256 of the purpose, the host and the expiry.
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
	// A new project gets the hosts of a destroyed project with the same name, but must not accept its cookies.
	tx := e.cfg.Store.Read()
	hostname, _ := tx.FindHost(host)
	generation := tx.Predecessor(hostname.GetApp().GetProject()).NextGeneration()
	if generation > 0 {
		mac.Write([]byte("\x00" + strconv.FormatUint(uint64(generation), 10)))
	}
	// The same holds for a new workspace.
	if created := tx.Counters(hostname.GetApp()).GetCreatedAt(); created != nil {
		mac.Write([]byte("\x00" + created.AsTime().Format(time.RFC3339Nano)))
	}
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil)), nil
}

// admitPrivate reports whether the client may use a private host. If not, admitPrivate has answered the request.
// A client that comes with a ticket gets a cookie and a redirect to the URL without the ticket.
func (e *Edge) admitPrivate(w http.ResponseWriter, r *http.Request, to *route) bool {
	// There may be several, because any app can set a cookie for the whole domain.
	admits := func(cookie *http.Cookie) bool { return e.valid(cookieName, to.host, cookie.Value) }
	cookies := r.CookiesNamed(cookieName)
	ticket := r.URL.Query().Get(ticketName)
	switch {
	case r.Method == http.MethodGet && ticket != "" && e.valid(ticketName, to.host, ticket):
		e.redeemTicket(w, r, to.host)
	case slices.ContainsFunc(cookies[:min(len(cookies), maxCookies)], admits):
		return true
	case to.login, to.site != nil && to.site.isPreview:
		e.needsLogin(to, r).write(w, r)
	default:
		privateURL(to.host).write(w, r)
	}
	return false
}

// redeemTicket answers a request that has a valid ticket.
func (e *Edge) redeemTicket(w http.ResponseWriter, r *http.Request, host string) {
	value, err := e.sign(cookieName, host, cookieLifetime)
	if err != nil {
		privateURL(host).write(w, r)
		return
	}
	http.SetCookie(w, &http.Cookie{
		Name:     cookieName,
		Value:    value,
		Path:     "/",
		MaxAge:   int(cookieLifetime.Seconds()),
		HttpOnly: true,
		Secure:   e.secure(r),
		SameSite: http.SameSiteLaxMode,
	})
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	http.Redirect(w, r, withoutTicket(r.URL), http.StatusSeeOther)
}

// withoutTicket returns the path and the query of a URL, without a ticket.
func withoutTicket(from *url.URL) string {
	query := from.Query()
	query.Del(ticketName)
	to := *from
	to.RawQuery = query.Encode()
	// The result begins with exactly one slash, because browsers would read "//x" as the host x.
	return "/" + strings.TrimLeft(to.RequestURI(), "/")
}

// removeOwnCookies removes Waypoint's own cookies from a request, so that no app sees them.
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
