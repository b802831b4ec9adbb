package certs

import (
	"bytes"
	"context"

	"google.golang.org/protobuf/proto"

	"waypoint/api/hostnamepb"
	"waypoint/fsm/state"
)

// fromCurrentServer reports whether a certificate's row names the ACME server of the settings.
func fromCurrentServer(tx *state.Tx, c *hostnamepb.Certificate) bool {
	return c.GetOrdered() && c.GetAcmeDirectory() == tx.URLSettings().GetAcmeDirectory()
}

// fromOtherServer reports whether a certificate must be replaced because the ACME server has changed.
//
// Releases before 0.3 did not record who had issued a certificate. For such a certificate, the request for renewal
// information decides: the certificate stays if the current server knows it. A server that cannot answer causes
// one needless order.
func (p *planner) fromOtherServer(tx *state.Tx, c *hostnamepb.Certificate) bool {
	if !c.GetOrdered() || fromCurrentServer(tx, c) {
		return false
	}
	if c.GetAcmeDirectory() != "" {
		return true
	}
	info, asked := p.renewals[c.GetName()]
	return asked && !info.known
}

// recordIssuer adds the ACME server to a row that an earlier release has written, once the server has recognized
// the certificate.
func (t *leaderTerm) recordIssuer(ctx context.Context, name string) error {
	row := t.Store.Read().Certificate(name)
	info := t.renewals[name]
	if !info.known || row.GetAcmeDirectory() != "" || !bytes.Equal(row.GetChain(), info.chain) {
		return nil
	}
	row = proto.CloneOf(row)
	row.AcmeDirectory = t.settings.GetAcmeDirectory()
	return t.put(ctx, row)
}
