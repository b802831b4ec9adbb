package certs

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"waypoint/api/hostnamepb"
	"waypoint/internal/task"
)

const (
	// publishTimeout bounds the wait for a provider's name servers. The order then goes on, because a firewall may
	// keep only this node from asking them.
	publishTimeout = 3 * time.Minute
	// anycastPauses is how many times Config.Pause the other sites of a name server get to learn of a record.
	anycastPauses = 10
)

var errProvider = errors.New("the DNS provider has not taken the challenge: see the leader's log")

// Provider is the user's DNS provider.
type Provider interface {
	// Keeps reports whether the provider takes the challenges for a host or a wildcard.
	Keeps(name string) bool
	// SetChallenge adds or removes a TXT record. It ignores the records of names that it does not keep.
	SetChallenge(ctx context.Context, record, answer string, present bool) error
}

// awaitPublished waits until all name servers of a TXT record have the answer. It does not ask a resolver for the
// record, which would remember that the record was missing.
func (t *leaderTerm) awaitPublished(ctx context.Context, record, answer string) error {
	bounded, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	var servers []*net.NS
	for zone := record; len(servers) == 0 && strings.Count(zone, ".") > 1; {
		_, zone, _ = strings.Cut(zone, ".")
		servers, _ = t.Resolver.LookupNS(bounded, zone+".") // Only the top of a zone has name servers.
	}
	dial := (&net.Dialer{}).DialContext
	if t.Resolver != nil && t.Resolver.Dial != nil {
		dial = t.Resolver.Dial
	}
	for _, server := range servers {
		direct := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return dial(ctx, network, net.JoinHostPort(server.Host, "53"))
		}}
		for task.Sleep(bounded, t.Pause) == nil {
			if texts, _ := direct.LookupTXT(bounded, record+"."); slices.Contains(texts, answer) {
				break
			}
		}
	}
	return task.Sleep(ctx, anycastPauses*t.Pause)
}

// removeChallenge removes a challenge from the provider, if it is there, and from the state. A provider that fails
// keeps the record, which does less harm than holding up all other orders.
func (t *leaderTerm) removeChallenge(ctx context.Context, token string) error {
	row := t.Store.Read().Challenge(token)
	err := t.Provider.SetChallenge(ctx, row.GetName(), row.GetAnswer(), false)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		t.Logger.Warn("cannot remove a challenge at the DNS provider", "error", err)
	}
	return setChallenge(ctx, t.lead, &hostnamepb.Challenge{Token: token})
}
