package ui

import (
	"context"
	"crypto/subtle"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"time"

	"waypoint/api/ssopb"
	"waypoint/client"
	"waypoint/errs"
	"waypoint/internal/sso"
	"waypoint/internal/token"
)

const (
	// startedCookie ties a login at the provider to the browser that has started it, on any node. Without the
	// cookie, a link could log somebody in as another person.
	startedCookie = "__Host-waypoint-sso"
	// maxNext is the length of the longest path that fits into that cookie, in bytes.
	maxNext = 1000
)

// started is the content of startedCookie.
type started struct {
	Flow   ssopb.Flow
	State  string
	Ticket []byte
	Next   []byte // It is not a string, because JSON would escape the characters of queries and need more room.
}

// codePage shows a login code.
type codePage struct {
	Code, Subject string
	Minutes       int
}

// provider returns what the login page offers besides tokens, or nil if the cluster does not answer.
func (l logins) provider(r *http.Request) *ssopb.GetProviderResponse {
	ctx, cancel := context.WithTimeout(l.s.callContext(r), freshWait)
	defer cancel()
	provider, _ := ssopb.NewSSOServiceClient(l.s.cfg.Conn).GetProvider(ctx, &ssopb.GetProviderRequest{})
	return provider
}

// start sends the browser to the provider. It answers a link and not a form, because the content security policy
// lets no form lead to another origin.
func (l logins) start(flow ssopb.Flow) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		to := localPath(r.URL.Query().Get("next"))
		if len(to) > maxNext {
			to = "/"
		}
		api := ssopb.NewSSOServiceClient(l.s.cfg.Conn)
		request := &ssopb.StartLoginRequest{Flow: flow}
		login, err := api.StartLogin(l.s.callContext(r), request, client.Waits(sso.CallTimeout))
		if err != nil {
			l.failed(w, r, loginPage{Next: to, ForCode: flow == ssopb.Flow_FLOW_CODE}, err)
			return
		}
		cookie := started{Flow: flow, State: login.GetState(), Ticket: login.GetTicket(), Next: []byte(to)}
		content, _ := json.Marshal(cookie) // It cannot fail for these types.
		setCookie(w, startedCookie, base64.RawURLEncoding.EncodeToString(content), sso.LoginTimeout)
		http.Redirect(w, r, login.GetUrl(), http.StatusSeeOther)
	}
}

// startedBy returns the login that a browser comes back from, if that browser has started it.
func startedBy(r *http.Request) (login started, ok bool) {
	cookie, err := r.Cookie(startedCookie)
	if err != nil {
		return login, false
	}
	content, err := base64.RawURLEncoding.DecodeString(cookie.Value)
	if err != nil || json.Unmarshal(content, &login) != nil {
		return login, false
	}
	return login, subtle.ConstantTimeCompare([]byte(login.State), []byte(r.URL.Query().Get("state"))) == 1
}

// callback answers the browser that the provider sends back: with a session, or with a login code.
func (l logins) callback(w http.ResponseWriter, r *http.Request) {
	login, ok := startedBy(r)
	if !ok {
		err := errs.New(errs.Invalid, "this login is no longer valid, or was not started in this browser: log in again")
		l.failed(w, r, loginPage{Next: "/"}, err)
		return
	}
	setCookie(w, startedCookie, "", -time.Second)
	page := loginPage{Next: localPath(string(login.Next)), ForCode: login.Flow == ssopb.Flow_FLOW_CODE}
	secret := token.New()
	code := sso.NewCode()
	request := &ssopb.FinishLoginRequest{Ticket: login.Ticket, State: login.State, SecretHash: secret.Hash()}
	if page.ForCode {
		request.SecretHash = sso.HashCode(code)
	}
	var err error
	if request.Code, err = sso.AuthorizationCode(r.URL.Query()); err != nil {
		l.failed(w, r, page, err)
		return
	}
	api := ssopb.NewSSOServiceClient(l.s.cfg.Conn)
	made, err := api.FinishLogin(l.s.callContext(r), request, client.Waits(sso.CallTimeout))
	switch {
	case err != nil:
		l.failed(w, r, page, err)
	case page.ForCode:
		l.s.render(w, "logincode", nil, codePage{
			Code:    code,
			Subject: made.GetToken().GetSubject(),
			Minutes: int(sso.CodeLifetime / time.Minute),
		})
	default:
		l.begin(w, r, page, secret.Text(made.GetToken().GetId()))
	}
}
