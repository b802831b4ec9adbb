package notify

import (
	"waypoint/api/hostnamepb"
	"waypoint/api/notifypb"
	"waypoint/fsm/state"
)

// checkOrders looks for hosts that wait in vain for their first certificate from the ACME server. Failed renewals
// are left to checkURLCertificates.
func (s *scan) checkOrders() {
	directory := s.tx.URLSettings().GetAcmeDirectory()
	if directory == "" {
		return
	}
	for _, c := range s.tx.Certificates() {
		if !needsCertificate(s.tx, c) {
			continue
		}
		key := keyOf(notifypb.TypeExpiry, "order", c.GetName())
		serving := s.tx.CertificateFor(c.GetName())
		until := timeText(serving.GetNotAfter().AsTime())
		if serving != nil && (!serving.GetOrdered() || serving.GetAcmeDirectory() == directory) {
			s.reportHealthy(key, c.GetName()+" has its certificate", "It is valid until "+until+".")
			continue
		}
		if c.GetFailures() == 0 {
			continue
		}
		e := &notifypb.Event{
			Key:    key,
			Title:  "No certificate was issued for " + c.GetName(),
			Detail: c.GetError(),
			Impact: "HTTPS does not work without one.",
			Next:   "waypoint operator url check",
		}
		if serving != nil {
			e.Impact = "An earlier one, which may be from another ACME server, serves until " + until + "."
		}
		s.reportProblem(slowGrace, e)
	}
}

// needsCertificate reports whether a row is for a name that is in use. Rows outlive their hosts.
func needsCertificate(tx *state.Tx, c *hostnamepb.Certificate) bool {
	host, _ := tx.FindHost(c.GetName())
	return host != nil || c.GetName() == "*."+tx.Zone()
}
