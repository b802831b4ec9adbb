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
	chain    []byte    // of the certificate
	renewAt  time.Time // zero: it has suggested nothing
	askAt    time.Time
	failures int  // of questions in a row
	known    bool // it has answered the last question, which it does only for its own certificates
}

// askRenewal asks the ACME server when to renew a certificate. If there is no answer, the last one holds.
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
		// The serial number is random, and gives the same time with each question and each leader.
		window, part := answer.SuggestedWindow, float64(crc32.ChecksumIEEE(leaf.SerialNumber.Bytes()))/(1<<32)
		at := window.Start.Add(time.Duration(part * float64(window.End.Sub(window.Start)))).Truncate(time.Second)
		if !at.Equal(info.renewAt) {
			t.Logger.Info("the ACME server suggests when to renew a certificate", "name", name, "at", at, "explanation", answer.ExplanationURL)
		}
		info.renewAt, info.failures = at, 0
		if answer.RetryAfter != nil {
			wait = min(max(time.Until(*answer.RetryAfter), minAsk), maxAsk)
		}
	}
	info.askAt = t.Now().Add(wait)
	t.renewals[name] = info
}
