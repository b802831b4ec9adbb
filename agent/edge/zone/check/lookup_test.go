package check

import (
	"fmt"
	"slices"
	"testing"
)

func TestLookupsTellFixedRecordsFromThoseOfTheZone(t *testing.T) {
	const hosts = "shop CNAME web.apps\nweb.apps A 192.0.2.1\nwww A 192.0.2.2\n"
	for records, delegated := range map[string]bool{hosts: false, hosts + "apps NS n1.ns.apps\nn1.ns.apps A 192.0.2.1": true} {
		w := newWorld(t, records)
		w.Nodes[0].DnsAddr = "10.0.0.1:53"
		for _, name := range []string{"shop.example.com", "web", "api", "www.example.com", "new.example.com"} {
			w.hostname(name, "http://"+name)
		}
		w.hostname("worker.example.com", "")
		found := w.LookUp(t.Context())
		if found.Delegated != delegated || (len(found.NameServers) == 1) != delegated {
			t.Errorf("delegated: %v, to %v; want %v", found.Delegated, found.NameServers, delegated)
		}
		var got []string
		for _, h := range found.Hosts {
			got = append(got, fmt.Sprintf("%s %v %v %v", h.Host, h.Addrs, h.InZone, h.Err))
		}
		want := []string{
			"*.apps.example.com [192.0.2.1] true <nil>",
			"shop.example.com [192.0.2.1] true <nil>",
			"www.example.com [192.0.2.2] false <nil>",
			"new.example.com [] false <nil>",
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
