package bucket

import (
	"context"
	"crypto/x509"
	"errors"
	"net/http"
	"time"
)

// ConfirmsTime reports whether the store's clock shows about the same time as this machine's, and whether the store has
// answered. Its refusals have a date too, and it refuses the signatures of a wrong clock.
func (r *Remote) ConfirmsTime(ctx context.Context, now time.Time, tolerance time.Duration) (agrees, hasAnswered bool) {
	req, err := r.signed(ctx, NewRequest(http.MethodHead, "", nil, nil))
	if err != nil {
		return false, false
	}
	resp, err := r.transport.RoundTrip(req)
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return false, true
	}
	if err != nil {
		return false, false
	}
	defer resp.Body.Close()
	date, err := http.ParseTime(resp.Header.Get("Date"))
	return err == nil && date.Sub(now).Abs() <= tolerance, err == nil
}
