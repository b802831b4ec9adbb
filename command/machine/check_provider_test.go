package machine_test

import (
	"strings"
	"testing"

	"waypoint/api/clusterpb"
)

func TestCheckNamesTheSitesThatTheProviderWouldNotMove(t *testing.T) {
	const records = "www CNAME @\n@ A 127.0.0.1\n@ A 127.0.0.2\nweb.apps A 127.0.0.1\nweb.apps A 127.0.0.2\n"
	const stays = " would stay on a machine that is off: "
	for _, tt := range []struct {
		change        func(a, b *clusterpb.Member)
		records, want string
	}{
		{func(_, _ *clusterpb.Member) {}, "", "nothing stops. Any one machine"},
		{func(_, b *clusterpb.Member) { b.Node.DnsProvider = nil }, "",
			"*.apps.example.com" + stays + "server b lacks *.apps.example.com in dns_names (sites: web, api)"},
		{func(a, _ *clusterpb.Member) { a.FailedDnsNames = []string{"example.com"} }, "",
			"www.example.com" + stays + "server a cannot update it"},
		{func(a, _ *clusterpb.Member) { a.Node.PublicAddrs = append(a.Node.PublicAddrs, "::1") }, "",
			"example.com" + stays + "DNS does not answer with the servers"},
		{func(a, _ *clusterpb.Member) { a.Node.PublicAddrs = append(a.Node.PublicAddrs, "::1") }, "@ AAAA ::1",
			"example.com" + stays + "no other machine has an address of the same IP version"},
		{func(a, b *clusterpb.Member) { a.Node.DnsProvider.Names, b.Node.DnsProvider.Names = nil, nil }, "",
			"Remedy: Add example.com to dns_names"},
	} {
		c := newCheckedCluster(t,
			hostnameOfWeb("example.com", "http://example.com/"), hostnameOfWeb("www.example.com", "http://www.example.com/"),
			hostnameOfWeb("web", "http://web.apps.example.com/"), hostnameOfWeb("api", "http://api.apps.example.com/"))
		for _, m := range c.members {
			m.Node.DnsProvider = &clusterpb.DNSProvider{Names: []string{"*.apps.example.com", "example.com"}}
		}
		tt.change(c.members[0], c.members[1])
		stdout, _ := c.Exits(0, "machine", "check", resolverFlag(t, records+tt.records))
		if !strings.Contains(strings.Join(strings.Fields(stdout), " "), tt.want) {
			t.Errorf("want %q in\n%s", tt.want, stdout)
		}
	}
}
