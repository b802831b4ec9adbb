package certs_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"
	"google.golang.org/protobuf/proto"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/hostnamepb"
	"waypoint/internal/wait"
	"waypoint/test/dnsprovider"
)

// published answers as the provider's name server, which shows a new record only from the fourth query on.
func (w *world) published(q dns.Question) (records []dns.RR) {
	header := dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: dns.ClassINET}
	if q.Qtype == dns.TypeNS && q.Name == "hosted.test." {
		return []dns.RR{&dns.NS{Hdr: header, Ns: "ns.hosted.test."}}
	}
	for _, text := range w.cloudflare.Values(strings.TrimSuffix(q.Name, "."), dns.TypeToString[q.Qtype]) {
		count, _ := w.queries.LoadOrStore(text, 0)
		w.queries.Store(text, count.(int)+1)
		if count.(int) >= 3 {
			records = append(records, &dns.TXT{Hdr: header, Txt: []string{text}})
		}
	}
	return records
}

func TestTheProviderAnswersForTheNamesOfTheAdmin(t *testing.T) {
	const record, byDNS = "_acme-challenge.hosted.test", hostnamepb.ChallengeType_CHALLENGE_TYPE_DNS
	w := newWorld(t, false)
	node := proto.CloneOf(w.Store.Read().Node(w.NodeID))
	node.DnsProvider = &clusterpb.DNSProvider{Names: []string{"*.apps.hosted.test"}}
	w.Lead(&commandpb.Command_NodeUpsert{NodeUpsert: &commandpb.NodeUpsert{Node: node}})
	w.cloudflare.Add(dnsprovider.Record{Name: record, Type: "TXT", Content: "of-another-client"})
	w.cloudflare.Add(dnsprovider.Record{Name: record, Type: "TXT", Content: "of-the-last-leader"})
	left := &hostnamepb.Challenge{Token: "left", Type: byDNS, Name: record, Answer: "of-the-last-leader"}
	w.Do(&commandpb.Command_ChallengeSet{ChallengeSet: &commandpb.ChallengeSet{Challenge: left}})

	w.add("hosted.test", "mail.hosted.test")
	w.set(&hostnamepb.Settings{Domain: new("apps.hosted.test")})
	w.served(w.after(nil, "*.apps.hosted.test"), "web.apps.hosted.test")
	w.served(w.after(nil, "hosted.test"), "hosted.test")
	if row := w.after(nil, "mail.hosted.test"); !strings.Contains(row.GetError(), "no address in DNS") {
		t.Errorf("a name that the admin has not listed has %v", row)
	}
	wait.For(t, limit, "the removal of the challenges", func() bool { return len(w.Store.Read().Challenges()) == 0 })
	if got := w.cloudflare.Values(record, "TXT"); !slices.Equal(got, []string{"of-another-client"}) {
		t.Errorf("the provider has %q", got)
	}

	t.Log("While the provider fails, a host gets its certificate through its port.")
	w.cloudflare.Fail(true)
	w.add("reachable.test")
	w.served(w.after(nil, "reachable.test"), "reachable.test")
}
