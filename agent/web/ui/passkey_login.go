package ui

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"time"

	"waypoint/api/authpb"
	"waypoint/api/passkeypb"
	"waypoint/client"
	"waypoint/internal/access"
	"waypoint/internal/token"
)

const (
	// offeredCookie marks a browser that has been offered a passkey after a login.
	offeredCookie = "__Host-waypoint-passkey-offered"
	// offeredAge is the longest age that browsers allow for a cookie.
	offeredAge = 400 * 24 * time.Hour
)

func (l logins) passkeys() passkeypb.PasskeyServiceClient {
	return passkeypb.NewPasskeyServiceClient(l.s.cfg.Conn)
}

// isAt reports whether a request has come to an origin.
func isAt(r *http.Request, origin string) bool { return origin == "https://"+r.Host }

// writeChallenge answers the request with which passkey.js begins a registration or a login.
func writeChallenge(w http.ResponseWriter, challenge *passkeypb.Challenge, err error) {
	if err != nil {
		http.Error(w, capital(message(err)), status(err))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	// The write fails only if the browser has gone.
	_ = json.NewEncoder(w).Encode(struct {
		Options json.RawMessage `json:"options"`
		Ticket  []byte          `json:"ticket"`
	}{json.RawMessage(challenge.GetOptions()), challenge.GetTicket()})
}

// postedProof returns what passkey.js has added to a form. The cluster refuses a ticket that is damaged.
func postedProof(r *http.Request) *passkeypb.Proof {
	ticket, _ := base64.StdEncoding.DecodeString(r.PostFormValue("ticket"))
	return &passkeypb.Proof{Ticket: ticket, Credential: r.PostFormValue("credential")}
}

func (l logins) challengeToLogIn(w http.ResponseWriter, r *http.Request) {
	challenge, err := l.passkeys().StartLogin(l.s.callContext(r), &passkeypb.StartLoginRequest{})
	writeChallenge(w, challenge, err)
}

func (l logins) submitPasskey(w http.ResponseWriter, r *http.Request) {
	page := loginPage{Next: localPath(r.PostFormValue("next"))}
	secret := token.New()
	request := &passkeypb.FinishLoginRequest{Proof: postedProof(r), SecretHash: secret.Hash()}
	login, err := l.passkeys().FinishLogin(l.s.callContext(r), request)
	if err != nil {
		l.failed(w, r, page, err)
		return
	}
	enter(w, r, secret.Text(login.GetSessionId()), page.Next)
}

// offersPasskey reports whether a new session begins with the offer to register a passkey. A browser gets one offer.
func (l logins) offersPasskey(r *http.Request, session string) bool {
	if _, err := r.Cookie(offeredCookie); err == nil || !isAt(r, l.s.url()) {
		return false
	}
	own, err := l.passkeys().List(client.WithToken(l.s.callContext(r), session), &passkeypb.ListRequest{})
	return err == nil && own.GetObstacle() == "" && len(workingPasskeys(own)) == 0
}

// invitationPage asks an invited person for a passkey. Opening it does not use the link up.
type invitationPage struct {
	Link               string // the text in the link
	Subject, InvitedBy string
	Rights             string
	Error              string
}

func (l logins) openInvitation(r *http.Request) (*passkeypb.OpenInvitationResponse, error) {
	return l.passkeys().OpenInvitation(l.s.callContext(r), &passkeypb.OpenInvitationRequest{Invitation: r.FormValue("link")})
}

func (l logins) showInvitation(w http.ResponseWriter, r *http.Request) { l.renderInvitation(w, r, nil) }

// renderInvitation shows an invitation, with the error of an attempt to accept it if there is one.
func (l logins) renderInvitation(w http.ResponseWriter, r *http.Request, attempt error) {
	opened, err := l.openInvitation(r)
	if err != nil {
		l.failed(w, r, loginPage{Next: "/"}, err)
		return
	}
	page := invitationPage{
		Link:      r.FormValue("link"),
		Subject:   opened.GetToken().GetSubject(),
		InvitedBy: opened.GetInvitedBy(),
		Rights:    access.Describe(opened.GetToken()),
	}
	if attempt != nil {
		w.WriteHeader(status(attempt))
		page.Error = message(attempt)
	}
	l.s.render(w, "invitation", nil, page)
}

func (l logins) challengeToAccept(w http.ResponseWriter, r *http.Request) {
	opened, err := l.openInvitation(r)
	writeChallenge(w, opened.GetChallenge(), err)
}

func (l logins) acceptInvitation(w http.ResponseWriter, r *http.Request) {
	secret := token.New()
	login, err := l.passkeys().AcceptInvitation(l.s.callContext(r), &passkeypb.AcceptInvitationRequest{
		Invitation: r.PostFormValue("link"),
		Proof:      postedProof(r),
		Name:       r.PostFormValue("name"),
		SecretHash: secret.Hash(),
	})
	if err != nil {
		l.renderInvitation(w, r, err)
		return
	}
	enter(w, r, secret.Text(login.GetSessionId()), "/")
}

// enter gives the browser the cookie of a session, and leads it to a page.
func enter(w http.ResponseWriter, r *http.Request, session, next string) {
	setCookie(w, loginCookie, session, authpb.SessionLifetime)
	rememberSession(w, r, session)
	http.Redirect(w, r, next, http.StatusSeeOther)
}
