package send

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"sync/atomic"
	"time"

	"waypoint/api/notifypb"
	"waypoint/internal/outbound"
	"waypoint/version"
)

// Error is why a message may not have arrived, or not for everybody.
type Error struct {
	Reason      string
	RetryAfter  time.Duration // the pause that the target asks for; 0 if it asks for none
	Rejected    bool          // the target has refused the message because of its content
	Partial     bool          // the message has arrived for some recipients, and must not be sent again
	Unconfirmed bool          // the target has taken the message without an answer, so it may have arrived
}

// Error returns the reason.
func (e *Error) Error() string { return e.Reason }

// Sender sends messages.
type Sender struct {
	Server string         // the name of this node, for the last line of a message
	Roots  *x509.CertPool // the default is the system's root certificates
}

// Send makes one attempt, which ends with ctx. Its errors are *Error.
func (s Sender) Send(ctx context.Context, to *Endpoint, m *notifypb.Message) error {
	var err error
	switch to.Service {
	case email:
		err = s.mail(ctx, to, m)
	case heartbeat:
		err = s.ping(ctx, to)
	default:
		err = s.post(ctx, to, m)
	}
	var known *Error
	switch {
	case err == nil || errors.As(err, &known):
		return err
	case ctx.Err() != nil:
		return &Error{Reason: "no answer in time"}
	}
	return &Error{Reason: explain(err)}
}

// explain names the kind of an error, without the URL or what the other side has sent.
func explain(err error) string {
	if errors.Is(err, outbound.ErrPrivate) {
		return outbound.ErrPrivate.Error() + ": only targets that an admin has added reach private networks"
	}
	return outbound.Explain(err)
}

// post posts a message as JSON.
func (s Sender) post(ctx context.Context, to *Endpoint, m *notifypb.Message) error {
	u, payload := s.request(to, m)
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(payload); err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, u.String(), &body)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Idempotency-Key", `"`+m.GetId()+`"`)
	return s.roundTrip(to, req)
}

// ping uses GET, which both Healthchecks.io and Uptime Kuma take.
func (s Sender) ping(ctx context.Context, to *Endpoint) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, to.url.String(), nil)
	if err != nil {
		return err
	}
	return s.roundTrip(to, req)
}

// roundTrip follows no redirects, and does not read the body of the answer.
func (s Sender) roundTrip(to *Endpoint, req *http.Request) error {
	var sent atomic.Bool
	ctx := httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }})
	req = req.WithContext(ctx)
	req.Header.Set("User-Agent", "waypoint/"+version.Build().GetRelease())
	if user := req.URL.User; user != nil {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}
	transport := to.reach.Transport(&tls.Config{RootCAs: s.Roots})
	transport.DisableKeepAlives = true
	defer transport.CloseIdleConnections()
	resp, err := transport.RoundTrip(req)
	if err != nil && ctx.Err() != nil && sent.Load() {
		return &Error{Reason: "no answer in time; the message may have arrived", Unconfirmed: true}
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return statusError(resp)
}

func statusError(resp *http.Response) error {
	code := resp.StatusCode
	if code/100 == 2 {
		return nil
	}
	e := &Error{Reason: fmt.Sprintf("status %d", code)}
	switch code {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity:
		e.Reason += ": it may expect another format"
		e.Rejected = true
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusGone:
		e.Reason += ": the URL or its password is wrong, or no longer valid"
	case http.StatusMovedPermanently, http.StatusFound, http.StatusSeeOther,
		http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
		e.Reason += ": redirects are not followed, so use the final URL"
	}
	if seconds, err := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 32); err == nil {
		e.RetryAfter = time.Duration(seconds) * time.Second
	}
	return e
}
