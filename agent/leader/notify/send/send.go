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
	if to.Service == email {
		err = s.mail(ctx, to, m)
	} else {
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

// post posts a message as JSON. It follows no redirects, and does not read the body of the answer.
func (s Sender) post(ctx context.Context, to *Endpoint, m *notifypb.Message) error {
	u, payload := s.request(to, m)
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(payload); err != nil {
		return err
	}
	var sent atomic.Bool
	trace := &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }}
	req, err := http.NewRequestWithContext(httptrace.WithClientTrace(ctx, trace), http.MethodPost, u.String(), &body)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "waypoint/"+version.Build().GetRelease())
	req.Header.Set("Idempotency-Key", `"`+m.GetId()+`"`)
	if u.User != nil {
		password, _ := u.User.Password()
		req.SetBasicAuth(u.User.Username(), password)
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
