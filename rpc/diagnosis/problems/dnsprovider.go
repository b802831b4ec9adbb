package problems

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/clusterpb"
	"waypoint/api/notifypb"
)

// The kinds of problems that checkDNSProvider finds.
const (
	DNSProviderFails   Kind = "dns-provider-fails"
	DNSProviderDiffers Kind = "dns-provider-differs"
)

// checkDNSProvider checks that the leader keeps the records at the DNS provider, and that the next leader would too.
func (s *scan) checkDNSProvider() {
	nodes := s.State.Nodes()
	key := keyOf(notifypb.TypeServer, "dns-provider", "fails")
	reported := false
	for _, node := range nodes {
		if !proto.Equal(node.GetDnsProvider(), nodes[0].GetDnsProvider()) {
			s.add(&Problem{
				Key:     keyOf(notifypb.TypeServer, "dns-provider", "differs"),
				Kind:    DNSProviderDiffers,
				Subject: named("cluster", ""),
				Title:   "The servers have different settings for the DNS provider",
				Detail:  "dns_provider or dns_names differs between " + nodes[0].GetName() + " and " + node.GetName(),
				Impact:  "Only the leader's settings count, so names may stay on a machine that is off.",
				Remedy:  "on those machines: edit /etc/waypoint/server.hcl, and restart the server",
				advice: advise().withNote("Give both servers the same settings.").
					withCommand(s.machineOfServer(node.GetId()), serverConfigCommand),
				Hold: SlowGrace,
			})
		}
		status := s.Vitals[node.GetId()].GetDnsProvider()
		reported = reported || status != nil
		if status.GetError() == "" {
			continue
		}
		visitors := strings.TrimSuffix("Visitors of "+strings.Join(status.GetFailedNames(), ", "), " of ")
		s.add(&Problem{
			Key:       key,
			Kind:      DNSProviderFails,
			Subject:   named("cluster", ""),
			Title:     "Server " + node.GetName() + " cannot update the DNS provider",
			Detail:    status.GetError(),
			Impact:    visitors + " may be sent to a machine that is off.",
			Remedy:    "check the records, and dns_provider, dns_token and dns_names in /etc/waypoint/server.hcl",
			advice:    advise().withRemedy().withCommand(s.machineOfServer(node.GetId()), serverConfigCommand),
			Hold:      Grace,
			adminOnly: true, // The detail has the output of the admin's program.
		})
	}
	if reported && s.Problem(key) == nil {
		s.ended(key, "The DNS provider is up to date again", "Its records point to the servers that are up.")
	} else if !reported && clusterpb.HasDNSProvider(nodes) {
		s.unknown(key) // A new leader has not tried yet.
	}
}
