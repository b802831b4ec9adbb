package certs

import (
	"bytes"
	"maps"
	"strings"
	"time"

	"waypoint/api/hostnamepb"
	"waypoint/fsm/state"
)

// Parts of a certificate's lifetime that are left, as divisors.
const (
	renewLeft    = 3  // when it is renewed, unless the ACME server suggests a time
	latestLeft   = 6  // when it is renewed, whatever that suggests
	fallbackLeft = 10 // of the wildcard certificate, when its hosts get their own
)

const (
	// patience is the number of failures, which take 15 minutes, after which the task tries another way.
	patience = 3
	// minAge keeps an ACME server that always suggests the past from causing endless orders.
	minAge = time.Hour
)

type action int

const (
	idle action = iota
	orderCertificate
	askRenewal
	dropCertificate
	dropChallenge
)

// step is what to do about the certificate with a name, or the challenge with that token.
type step struct {
	action action
	name   string
}

// schedule decides what to do when. A new leader can do without what the last one had in it.
type schedule struct {
	renewals map[string]renewalInfo // by the name of the certificate
	retryNow map[string]bool        // names whose orders have failed with other settings
}

func newSchedule() schedule {
	return schedule{renewals: map[string]renewalInfo{}, retryNow: map[string]bool{}}
}

// reset makes failed orders due, and forgets what the ACME server has said.
func (s *schedule) reset(tx *state.Tx) {
	*s = newSchedule()
	for _, c := range tx.Certificates() {
		s.retryNow[c.GetName()] = c.GetFailures() > 0
	}
}

// next returns the step that is due. If there is none, it returns when to look again even if
// nothing changes.
func (s *schedule) next(tx *state.Tx, now time.Time) (due step, wait time.Duration) {
	if left := tx.Challenges(); len(left) > 0 {
		return step{dropChallenge, left[0].GetToken()}, 0 // of a leader that was interrupted
	}
	maps.DeleteFunc(s.renewals, func(name string, info renewalInfo) bool {
		return !bytes.Equal(info.chain, tx.Certificate(name).GetChain())
	})
	wait = maxRetry
	if !allChallenges(tx) {
		wait = time.Minute // the version cannot be watched
	}
	for _, name := range wanted(tx) {
		action, at := s.plan(tx, name, now)
		switch {
		case action == idle:
		case at.After(now):
			wait = min(wait, at.Sub(now))
		case action == orderCertificate:
			return step{action, name}, 0 // before all else: visitors may be waiting
		case due.action == idle:
			due = step{action, name}
		}
	}
	return due, wait
}

// wanted returns the names that need a certificate, the wildcard first.
func wanted(tx *state.Tx) (names []string) {
	if tx.URLSettings().GetAcmeDirectory() == "" {
		return nil
	}
	if zone := zoneOf(tx); zone != "" {
		names = append(names, "*."+zone)
	}
	for _, h := range tx.Hostnames(nil) {
		if host := tx.HostOf(h); host != "" {
			names = append(names, host)
		}
	}
	return names
}

// plan returns the next action for a name, and its time.
func (s *schedule) plan(tx *state.Tx, name string, now time.Time) (action, time.Time) {
	own, serving := tx.Certificate(name), tx.CertificateFor(name)
	if local(name) || own != nil && !own.GetOrdered() {
		return idle, now // a user who has added a certificate renews it
	}
	needsNew := serving == nil || s.fromOtherServer(tx, serving)
	_, parent, _ := strings.Cut(name, ".")
	inZone := parent == zoneOf(tx)
	if wildcard := tx.Certificate("*." + parent); name != "*."+parent {
		if own != nil && fromCurrentServer(tx, wildcard) && now.Before(whenLeft(wildcard, latestLeft)) {
			return dropCertificate, now
		}
		ordersWildcard := inZone && (wildcard == nil || wildcard.GetOrdered())
		if needsNew && ordersWildcard && wildcard.GetFailures() < patience {
			return idle, now // a certificate for each app could use up the ACME server's limit for the domain
		}
	}
	var at time.Time
	switch {
	case needsNew:
	case !serving.GetOrdered():
		at = serving.GetNotAfter().AsTime()
	case serving != own && !inZone && !fromCurrentServer(tx, serving):
		// Nobody asks who has issued this wildcard, because the cluster no longer orders one.
	case serving != own:
		at = whenLeft(serving, fallbackLeft)
	default:
		at = s.renewal(own)
	}
	if retry := own.GetRetryAt().AsTime(); !s.retryNow[name] {
		at = later(at, retry)
	}
	mayKnow := own != nil && serving == own && (own.GetAcmeDirectory() == "" || fromCurrentServer(tx, own))
	// RFC 9773 forbids questions about a certificate that has expired.
	if ask := later(s.renewals[name].askAt, now); mayKnow && ask.Before(own.GetNotAfter().AsTime()) && !ask.After(later(at, now)) {
		return askRenewal, ask
	}
	return orderCertificate, at
}

// renewal returns when to replace a certificate that was ordered.
func (s *schedule) renewal(c *hostnamepb.Certificate) time.Time {
	at := s.renewals[c.GetName()].renewAt
	if at.IsZero() {
		return whenLeft(c, renewLeft)
	}
	if c.GetFailures() == 0 { // otherwise the row is younger than the certificate
		at = later(at, c.GetCreatedAt().AsTime().Add(minAge))
	}
	if latest := whenLeft(c, latestLeft); latest.Before(at) {
		return latest
	}
	return at
}

// whenLeft returns the time at which a certificate has 1/divisor of its lifetime left.
func whenLeft(c *hostnamepb.Certificate, divisor time.Duration) time.Time {
	end := c.GetNotAfter().AsTime()
	return end.Add(-end.Sub(c.GetNotBefore().AsTime()) / divisor)
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// local reports whether a host has no public name, so that no ACME server can reach it.
func local(host string) bool {
	return strings.HasSuffix(host, ".localhost") || strings.HasSuffix(host, ".local") || strings.HasSuffix(host, ".internal")
}

// allChallenges reports whether all nodes answer other challenges than HTTP-01. Release 0.3 may
// remove it.
func allChallenges(tx *state.Tx) bool { return tx.Meta().NodeVersion >= 4 }

// zoneOf returns the domain in which the cluster answers DNS-01, "" if there is none.
func zoneOf(tx *state.Tx) string {
	if !allChallenges(tx) {
		return ""
	}
	return tx.Zone()
}
