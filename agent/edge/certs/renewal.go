package certs

import (
	"context"
	"errors"
	"hash/crc32"
	"time"

	"github.com/mholt/acmez/v3/acme"
)

// When to ask for renewal information again (RFC 9773, 4.3).
const (
	minAsk     = time.Minute
	usualAsk   = 6 * time.Hour
	maxAsk     = 24 * time.Hour
	askTimeout = 30 * time.Second
)

// renewalInfo is what the ACME server has said about a certificate (RFC 9773).
type renewalInfo struct {
	chain    []byte    // the chain of the certificate that the server was asked about
	renewAt  time.Time // zero if the server has suggested no time
	askAt    time.Time // when to ask the server again
	failures int       // failed requests in a row
	known    bool      // the last request succeeded, which shows that this server issued the certificate
}

// askRenewal asks the ACME server when to renew a certificate. If the server does not answer, its previous
// suggestion stays in force.
func (t *leaderTerm) askRenewal(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	info := t.renewals[name]
	info.chain = t.Store.Read().Certificate(name).GetChain()
	var answer acme.RenewalInfo
	leaf, err := leafOf(info.chain)
	if err == nil {
		answer, err = t.client().GetRenewalInfo(ctx, leaf)
	}
	info.known = err == nil
	wait := usualAsk
	switch {
	case errors.Is(err, acme.ErrUnsupported):
	case err != nil:
		t.Logger.Warn("cannot ask when to renew a certificate", "name", name, "error", err)
		info.failures = min(info.failures+1, 16)
		wait = min(firstRetry<<(info.failures-1), usualAsk)
	default:
		// The time within the window follows from the serial number. It is therefore random, but the same for
		// each request and each leader.
		window := answer.SuggestedWindow
		fraction := float64(crc32.ChecksumIEEE(leaf.SerialNumber.Bytes())) / (1 << 32)
		offset := time.Duration(fraction * float64(window.End.Sub(window.Start)))
		at := window.Start.Add(offset).Truncate(time.Second)
		if !at.Equal(info.renewAt) {
			t.Logger.Info("the ACME server suggests when to renew a certificate",
				"name", name, "at", at, "explanation", answer.ExplanationURL)
		}
		info.renewAt = at
		info.failures = 0
		if answer.RetryAfter != nil {
			wait = min(max(time.Until(*answer.RetryAfter), minAsk), maxAsk)
		}
	}
	info.askAt = t.planningTime().Add(wait)
	t.renewals[name] = info
}
