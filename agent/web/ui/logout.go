package ui

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"waypoint/api/authpb"
	"waypoint/client"
	"waypoint/errs"
	"waypoint/internal/token"
)

// A visit to an app outlasts the session of the web UI with which it has begun. So a browser keeps the IDs of its
// sessions, which are no secrets, and a logout revokes them all.
const (
	sessionsCookie = "__Host-waypoint-sessions"
	// sessionsAge is longer than the cluster keeps the record of an expired session, with which its visits end.
	sessionsAge = 32 * 24 * time.Hour
	// maxRemembered is enough for two logins on each of those days, and fits into a cookie.
	maxRemembered = 64
)

// rememberedSessions returns the IDs of the sessions that a browser has had since its last logout, oldest first.
func rememberedSessions(r *http.Request) []string {
	cookie, err := r.Cookie(sessionsCookie)
	if err != nil {
		return nil
	}
	ids := strings.Split(cookie.Value, ".")
	return ids[max(0, len(ids)-maxRemembered):]
}

// rememberSession adds the session with this token to the remembered ones.
func rememberSession(w http.ResponseWriter, r *http.Request, text string) {
	if id, _, err := token.Parse(text); err == nil {
		setCookie(w, sessionsCookie, strings.Join(append(rememberedSessions(r), id), "."), sessionsAge)
	}
}

// logout revokes the browser's sessions, so that copies of its cookies are of no use.
func (l logins) logout(w http.ResponseWriter, r *http.Request) {
	err := l.revokeSessions(r)
	if errs.Is(err, errs.Unauthenticated) { // The next logout with a valid session ends the earlier ones.
		err = nil
	} else if err == nil {
		setCookie(w, sessionsCookie, "", -time.Second)
	}
	if err != nil {
		l.s.fail(w, r, nil, err)
		return
	}
	setCookie(w, loginCookie, "", -time.Second)
	http.Redirect(w, r, "/login", http.StatusSeeOther)
}

func (l logins) revokeSessions(r *http.Request) error {
	text := l.tokenOf(r)
	own, _, err := token.Parse(text)
	if err != nil {
		return errs.New(errs.Unauthenticated, "log in first")
	}

	// The present session comes last, because it is the right to revoke the others.
	earlier := slices.DeleteFunc(rememberedSessions(r), func(id string) bool { return id == own })
	ctx := client.WithToken(l.s.callContext(r), text)
	for _, id := range append(earlier, own) {
		_, err := authpb.NewAuthClient(l.s.cfg.Conn).RevokeToken(ctx, &authpb.RevokeTokenRequest{Id: id})
		// An earlier session may have been pruned, or have been that of somebody else who uses this browser.
		isOutOfReach := errs.Is(err, errs.NotFound) || errs.Is(err, errs.Invalid) || errs.Is(err, errs.PermissionDenied)
		if err != nil && (id == own || !isOutOfReach) {
			return err
		}
	}
	return nil
}
