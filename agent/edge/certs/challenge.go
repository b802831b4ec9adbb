package certs

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"waypoint/agent/leader"
	"waypoint/api/commandpb"
	"waypoint/api/hostnamepb"
	"waypoint/fsm/state"
	"waypoint/internal/task"
)

const (
	lookupTimeout = 10 * time.Second
	removeTimeout = 10 * time.Second // to remove a challenge from the state
)

// solver puts the answers to one type of challenges into the state. It implements acmez.Solver
// and acmez.Waiter.
type solver struct {
	term     *leaderTerm
	kind     hostnamepb.ChallengeType
	acmeType string
	name     string // hostnamepb.Challenge.Name
	where    string // for messages
	used     bool   // the ACME server has posed a challenge
}

// solvers returns the ways to prove that a name is the cluster's, in the order in which to try them.
// Whether a host leads to the cluster is left to the ACME server: behind NAT, a node finds nobody
// at its own public address, or its router.
func (t *leaderTerm) solvers(ctx context.Context, name string) ([]*solver, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	tx := t.Store.Read()
	zone := zoneOf(tx)
	if record := state.ChallengeName(zone); zone != "" && (name == "*."+zone || t.isAlias(ctx, state.ChallengeName(name), record)) {
		return []*solver{{term: t, kind: hostnamepb.ChallengeType_CHALLENGE_TYPE_DNS, acmeType: acme.ChallengeTypeDNS01, name: record, where: "DNS"}}, nil
	}
	// ACME servers count failures. In the end they are asked anyway, since their DNS may know more.
	if tx.Certificate(name).GetFailures() < patience {
		_, err := t.Resolver.LookupHost(ctx, name+".")
		if unknown, ok := errors.AsType[*net.DNSError](err); ok && unknown.IsNotFound {
			return nil, fmt.Errorf("%s has no address in DNS: see \"waypoint operator url check\"", name)
		}
	}
	all := []*solver{{term: t, kind: hostnamepb.ChallengeType_CHALLENGE_TYPE_HTTP, acmeType: acme.ChallengeTypeHTTP01, name: name, where: "port 80"}}
	if allChallenges(tx) {
		all = append(all, &solver{term: t, kind: hostnamepb.ChallengeType_CHALLENGE_TYPE_TLS_ALPN, acmeType: acme.ChallengeTypeTLSALPN01, name: name, where: "port 443"})
	}
	return all, nil
}

// isAlias reports whether a name has a CNAME record with that target.
func (t *leaderTerm) isAlias(ctx context.Context, name, target string) bool {
	found, err := t.Resolver.LookupCNAME(ctx, name+".")
	return err == nil && strings.EqualFold(found, target+".")
}

// Present implements acmez.Solver.
func (s *solver) Present(ctx context.Context, c acme.Challenge) error {
	s.used = true
	row := &hostnamepb.Challenge{Token: c.Token, Answer: c.KeyAuthorization}
	if allChallenges(s.term.Store.Read()) {
		row.Type, row.Name = s.kind, s.name
	}
	if s.kind == hostnamepb.ChallengeType_CHALLENGE_TYPE_DNS {
		row.Answer = c.DNS01KeyAuthorization()
	}
	return setChallenge(ctx, s.term.lead, row)
}

// Wait implements acmez.Waiter. The ACME server may ask any node, and asks only once.
func (s *solver) Wait(ctx context.Context, _ acme.Challenge) error {
	return task.Sleep(ctx, s.term.Pause)
}

// CleanUp implements acmez.Solver. It also works if the time for the order is over.
func (s *solver) CleanUp(ctx context.Context, c acme.Challenge) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
	defer cancel()
	return setChallenge(ctx, s.term.lead, &hostnamepb.Challenge{Token: c.Token})
}

func setChallenge(ctx context.Context, lead leader.Term, challenge *hostnamepb.Challenge) error {
	_, err := lead.Apply(ctx, &commandpb.Command{Kind: &commandpb.Command_ChallengeSet{ChallengeSet: &commandpb.ChallengeSet{Challenge: challenge}}})
	return err
}
