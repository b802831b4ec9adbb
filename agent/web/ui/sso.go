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
	// startedCookie ties a login at the provider to the browser that has started it, on any node. Without it, a link could
	// log somebody in as another person.
	startedCookie = "__Host-waypoint-sso"
	// maxNext is the length of the longest path that fits into that cookie, in bytes.
	maxNext = 1000
)

// started is the content of startedCookie.
type started struct {
	Flow   ssopb.Flow
	State  string
	Ticket []byte
	Next   []byte // not a string, in which JSON would escape the characters of queries
}

// codePage shows a login code.
type codePage struct {
	Code, Subject string
	Minutes       int
}

// provider returns what the login page offers beside tokens; nil if the cluster does not say.
func (l logins) provider(r *http.Request) *ssopb.GetProviderResponse {
	ctx, cancel := context.WithTimeout(l.s.from(r), freshWait)
	defer cancel()
	provider, _ := ssopb.NewSSOServiceClient(l.s.cfg.Conn).GetProvider(ctx, &ssopb.GetProviderRequest{})
	return provider
}

// start sends the browser to the provider. It answers a link: the policy lets no form lead to another site.
func (l logins) start(flow ssopb.Flow) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		to := next(r.URL.Query().Get("next"))
		if len(to) > maxNext {
			to = "/"
		}
		login, err := ssopb.NewSSOServiceClient(l.s.cfg.Conn).StartLogin(l.s.from(r), &ssopb.StartLoginRequest{Flow: flow}, client.Waits(sso.CallTimeout))
		if err != nil {
			l.failed(w, r, loginPage{Next: to, ForCode: flow == ssopb.Flow_FLOW_CODE}, err)
			return
		}
		content, _ := json.Marshal(started{Flow: flow, State: login.GetState(), Ticket: login.GetTicket(), Next: []byte(to)}) // it cannot fail for these types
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
	return login, err == nil && json.Unmarshal(content, &login) == nil && subtle.ConstantTimeCompare([]byte(login.State), []byte(r.URL.Query().Get("state"))) == 1
}

// callback answers the browser that the provider sends back: with a session, or with a login code.
func (l logins) callback(w http.ResponseWriter, r *http.Request) {
	login, ok := startedBy(r)
	if !ok {
		l.failed(w, r, loginPage{Next: "/"}, errs.New(errs.Invalid, "this login is over, or was not started in this browser: log in again"))
		return
	}
	setCookie(w, startedCookie, "", -time.Second)
	page := loginPage{Next: next(string(login.Next)), ForCode: login.Flow == ssopb.Flow_FLOW_CODE}
	secret, code := token.New(), sso.NewCode()
	request := &ssopb.FinishLoginRequest{Ticket: login.Ticket, State: login.State, SecretHash: secret.Hash()}
	if page.ForCode {
		request.SecretHash = sso.HashCode(code)
	}
	var made *ssopb.FinishLoginResponse
	var err error
	if request.Code, err = sso.AuthorizationCode(r.URL.Query()); err == nil {
		made, err = ssopb.NewSSOServiceClient(l.s.cfg.Conn).FinishLogin(l.s.from(r), request, client.Waits(sso.CallTimeout))
	}
	switch {
	case err != nil:
		l.failed(w, r, page, err)
	case page.ForCode:
		l.s.render(w, "logincode", nil, codePage{Code: code, Subject: made.GetToken().GetSubject(), Minutes: int(sso.CodeLifetime / time.Minute)})
	default:
		l.begin(w, r, page, secret.Text(made.GetToken().GetId()))
	}
}
