package fsm_test

import (
	"fmt"
	"testing"
	"time"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm"
	"waypoint/fsm/state"
)

// The steps of a replacement.
const (
	trust  = commandpb.AuthorityStep_STEP_TRUST
	use    = commandpb.AuthorityStep_STEP_USE
	finish = commandpb.AuthorityStep_STEP_FINISH
)

func (m *machine) step(step commandpb.AuthorityStep_Step, next string) *commandpb.Result {
	command := &commandpb.AuthorityStep{Step: step}
	if next != "" {
		command.Next = &commandpb.CA{Certificate: []byte(next), SealedKey: []byte("key of " + next)}
	}
	return m.lead(command)
}

// pinned returns the authorities that clients have pinned then and now.
func (m *machine) pinned(then time.Time) string {
	row := m.store.Read().Authority()
	return fmt.Sprintf("%s %s", state.PinnedAt(row, then).GetCertificate(), state.Pinned(row).GetCertificate())
}

func TestTheCertificateAuthorityIsReplacedInSteps(t *testing.T) {
	m := newShop(t)
	founded := m.now
	m.unchanged(m.step(trust, "unasked"))
	m.ok(m.do(&commandpb.AuthorityReplace{}))
	m.unchanged(m.do(&commandpb.AuthorityReplace{}))
	m.refused(errs.PermissionDenied, m.do(&commandpb.AuthorityStep{Step: trust}))
	m.unchanged(m.step(use, ""))
	m.refused(errs.Invalid, m.step(trust, ""))
	m.ok(m.step(trust, "ca2"))
	m.unchanged(m.step(trust, "again"))
	m.ok(m.do(&commandpb.AuthorityReplace{})) // another one afterwards
	m.ok(m.step(use, ""))
	m.now = m.now.Add(time.Hour)
	if got := m.pinned(m.now); got != "ca1 ca1" {
		t.Errorf("pinned while nodes get their certificates: %s", got)
	}
	m.ok(m.step(finish, ""))
	if got := m.pinned(founded); got != "ca1 ca2" {
		t.Errorf("pinned afterwards: %s", got)
	}
	for i := 3; i < 8; i++ {
		m.do(&commandpb.AuthorityReplace{})
		m.ok(m.step(trust, fmt.Sprintf("ca%d", i)))
		m.ok(m.step(use, ""))
		m.ok(m.step(finish, ""))
	}
	row := m.store.Read().Authority()
	if n := len(row.GetOlder()); n != fsm.MaxOlderCAs || string(row.GetOlder()[0].GetCertificate()) != "ca6" || row.GetOlder()[0].GetSealedKey() != nil {
		t.Errorf("%d older ones: %v", n, row.GetOlder())
	}
}

func TestACompromisedNodeCostsAllKeys(t *testing.T) {
	m := newShop(t)
	m.joined("n2", "two")
	m.ok(m.do(&commandpb.TokenCreate{Token: &authpb.Token{Id: "unused", Kind: authpb.TokenKind_TOKEN_KIND_JOIN}}))
	m.ok(m.do(&commandpb.NodeRemove{Id: "n2", Compromised: true}), "n2")
	tx := m.store.Read()
	if !tx.SecretRow(state.RootKeySecret).GetReplace() || !tx.SecretRow(state.GossipKeySecret).GetReplace() || !tx.Authority().GetReplace() {
		t.Error("a key stays")
	}
	if tx.Token("unused").GetRevokedAt() == nil || tx.Token("join-n2").GetRevokedAt() != nil {
		t.Error("the join token that was not used must end, and only that")
	}
}
