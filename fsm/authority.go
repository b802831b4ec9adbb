package fsm

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// MaxOlderCAs is how many older certificate authorities clients can pin. Each adds about a kilobyte to
// what a node sends when a client connects.
const MaxOlderCAs = 3

func authorityReplace(o *op, _ *commandpb.AuthorityReplace) (*commandpb.Result, error) {
	return replaceAuthority(o), nil
}

// replaceAuthority marks the certificate authority for the leader to replace.
func replaceAuthority(o *op) *commandpb.Result {
	old := o.Authority()
	if old == nil || old.GetReplace() {
		return unchanged()
	}
	row := proto.CloneOf(old)
	row.Replace = true
	state.Put(o.WriteTx, row)
	return done()
}

// authorityStep takes the next step in replacing the certificate authority. It does nothing if an earlier
// leader has taken the step.
func authorityStep(o *op, c *commandpb.AuthorityStep) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	if c.GetStep() != state.NextStep(o.Authority()) {
		return unchanged(), nil
	}
	row := proto.CloneOf(o.Authority())
	switch c.GetStep() {
	case commandpb.AuthorityStep_STEP_TRUST:
		if len(c.GetNext().GetCertificate()) == 0 {
			return nil, errs.New(errs.Invalid, "the step has no certificate authority")
		}
		row.Next = c.GetNext()
		row.Replace = false
	case commandpb.AuthorityStep_STEP_USE:
		old := row.GetCurrent()
		old.SealedKey = nil
		row.Older = append([]*commandpb.CA{old}, row.GetOlder()...)
		row.Older = row.Older[:min(len(row.Older), MaxOlderCAs)]
		row.Current = row.GetNext()
		row.Next = nil
	case commandpb.AuthorityStep_STEP_FINISH:
		row.Current.Since = o.now
	}
	state.Put(o.WriteTx, row)
	return done(), nil
}

// replaceAllKeys asks the leader to replace all keys that a data directory contains. It also revokes unused join
// tokens, because whoever has the certificate authority's key could get their secrets from joining nodes.
func replaceAllKeys(o *op) {
	replaceRootKey(o)
	replaceAuthority(o)
	for _, token := range o.Tokens() {
		if token.GetKind() == authpb.TokenKind_TOKEN_KIND_JOIN && token.GetJoinUsedAt() == nil {
			revoke(o, token)
		}
	}
}
