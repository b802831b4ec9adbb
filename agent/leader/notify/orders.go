package notify

import (
	"waypoint/api/hostnamepb"
	"waypoint/api/notifypb"
	"waypoint/fsm/state"
)

// checkOrders looks for hosts that wait in vain for their first certificate from the ACME server. Failed renewals
// are left to checkExpiries.
func checkOrders(s *scan) {
	directory := s.tx.URLSettings().GetAcmeDirectory()
	if directory == "" {
		return
	}
	for _, c := range s.tx.Certificates() {
		if !needsCertificate(s.tx, c) {
			continue
		}
		key, serving := keyOf(notifypb.TypeExpiry, "order", c.GetName()), s.tx.CertificateFor(c.GetName())
		if serving != nil && (!serving.GetOrdered() || serving.GetAcmeDirectory() == directory) {
			s.fine(key, c.GetName()+" has its certificate", "It is valid until "+clock(serving.GetNotAfter().AsTime())+".")
			continue
		}
		if c.GetFailures() == 0 {
			continue
		}
		e := &notifypb.Event{
			Key: key, Title: "No certificate was issued for " + c.GetName(), Detail: c.GetError(),
			Impact: "HTTPS does not work without one.", Next: "waypoint operator url check",
		}
		if serving != nil {
			e.Impact = "An earlier one, which may be from another ACME server, serves until " + clock(serving.GetNotAfter().AsTime()) + "."
		}
		s.bad(slowGrace, e)
	}
}

// needsCertificate reports whether a row is for a name that is in use. Rows outlive their hosts.
func needsCertificate(tx *state.Tx, c *hostnamepb.Certificate) bool {
	host, _ := tx.FindHost(c.GetName())
	return host != nil || c.GetName() == "*."+tx.Zone()
}
