package machine

import (
	"net/netip"
	"slices"

	"waypoint/agent/edge/zone"
	zonecheck "waypoint/agent/edge/zone/check"
)

// providerFault says why the DNS provider would not take a machine out of a name that the servers keep there, and
// what to do. The reason is "" if the provider would.
func (v dnsView) providerFault(host zonecheck.Lookup) (reason, remedy string) {
	for _, member := range v.members {
		server := "server " + member.GetNode().GetName()
		if !slices.Contains(member.GetNode().GetDnsProvider().GetNames(), host.KeptAs) {
			return server + " lacks " + host.KeptAs + " in dns_names", "give all servers the same dns_names"
		}
		if slices.Contains(member.GetFailedDnsNames(), host.KeptAs) {
			return server + " cannot update it at the DNS provider", `see "waypoint status"`
		}
	}
	for _, member := range v.members {
		for _, addr := range zone.PublicAddrs(member.GetNode()) {
			if zone.Listed(member.GetNode()) != slices.Contains(host.Addrs, addr) {
				return "DNS does not answer with the servers that are up",
					"wait a minute, and check that the domain's NS records name the provider in dns_provider"
			}
		}
	}
	for _, isOtherFamily := range []func(netip.Addr) bool{netip.Addr.Is4, netip.Addr.Is6} {
		family := slices.DeleteFunc(slices.Clone(host.Addrs), isOtherFamily)
		if len(v.machinesAt(family)) == 1 {
			return "no other machine has an address of the same IP version as " + family[0].String(),
				"add such an address to public_addr on the other servers"
		}
	}
	return "", ""
}
