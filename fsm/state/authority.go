package state

import (
	"time"

	"waypoint/api/commandpb"
)

func authorityTable() *table[*commandpb.Authority] {
	return &table[*commandpb.Authority]{
		name: "authority",
		id:   func(k key, _ *commandpb.Authority) key { return k.str("authority") },
	}
}

// CAKeyAAD returns the associated data that the keys of certificate authorities are sealed with.
func CAKeyAAD() []byte { return []byte("ca-key") }

// Authority returns the cluster's certificate authority; nil in a new state.
func (tx *Tx) Authority() *commandpb.Authority {
	return tx.tables.authority.get(tx, key{}.str("authority"))
}

// Pinned returns the certificate authority that new clients pin: the newest one whose certificates all
// nodes have.
func Pinned(authority *commandpb.Authority) *commandpb.CA {
	if older := authority.GetOlder(); authority.GetCurrent().GetSince() == nil && len(older) > 0 {
		return older[0]
	}
	return authority.GetCurrent()
}

// Trusted returns the certificates, in DER, of the authorities whose nodes are accepted.
func Trusted(row *commandpb.Authority) [][]byte {
	trusted := [][]byte{row.GetCurrent().GetCertificate()}
	if row.GetCurrent().GetSince() == nil && len(row.GetOlder()) > 0 {
		trusted = append(trusted, row.GetOlder()[0].GetCertificate())
	}
	if row.GetNext() != nil {
		trusted = append(trusted, row.GetNext().GetCertificate())
	}
	return trusted
}

// PinnedAt returns the certificate authority that new clients pinned at the given time. For a time
// before all known authorities, it returns the oldest authority.
func PinnedAt(authority *commandpb.Authority, at time.Time) *commandpb.CA {
	found := authority.GetCurrent()
	for _, older := range authority.GetOlder() {
		if found.GetSince() != nil && !at.Before(found.GetSince().AsTime()) {
			break
		}
		found = older
	}
	return found
}

// NextStep returns the next step that the leader has to take to replace the certificate authority.
// Before each step, all nodes must have confirmed the previous step.
func NextStep(authority *commandpb.Authority) commandpb.AuthorityStep_Step {
	switch {
	case authority == nil:
	case authority.GetCurrent().GetSince() == nil:
		return commandpb.AuthorityStep_STEP_FINISH
	case authority.GetNext() != nil:
		return commandpb.AuthorityStep_STEP_USE
	case authority.GetReplace():
		return commandpb.AuthorityStep_STEP_TRUST
	}
	return commandpb.AuthorityStep_STEP_UNSPECIFIED
}
