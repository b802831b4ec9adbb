package zone

import (
	"math/rand/v2"
	"net/netip"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// How long resolvers may keep answers, in seconds.
// addressLife is how long resolvers may keep an app's addresses. Visitors are sent to a lost machine for that long
// after the cluster has noticed the loss. It must not exceed protocol.AddressTTL, for which a drain waits.
const addressLife = 5 * time.Second

const (
	addressTTL   = uint32(addressLife / time.Second)
	negativeTTL  = 5   // It is short, so that a new app's name works soon.
	challengeTTL = 1   // It is short, because the next order has other answers.
	serverTTL    = 300 // It applies to NS records, their addresses, SOA and CAA.
)

func header(name string, kind uint16, ttl uint32) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: kind, Class: dns.ClassINET, Ttl: ttl}
}

// apex returns the records of the domain itself. The domain has addresses so that an app without a name in the
// zone can use it as the target of an alias.
func (v view) apex(q dns.Question) (records []dns.RR) {
	switch q.Qtype {
	case dns.TypeSOA:
		return []dns.RR{v.soa(q.Name, serverTTL)}
	case dns.TypeNS:
		for _, server := range NameServers(v.tx.Nodes(), v.domain) {
			records = append(records, &dns.NS{Hdr: header(q.Name, dns.TypeNS, serverTTL), Ns: server.Host + "."})
		}
	case dns.TypeCAA:
		for line := range strings.Lines(v.tx.URLSettings().GetCaa()) {
			tag, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
			records = append(records, &dns.CAA{Hdr: header(q.Name, dns.TypeCAA, serverTTL), Tag: tag, Value: value})
		}
	default:
		return shuffled(addresses(q, addressTTL, v.living()))
	}
	return records
}

// soa returns the start of authority. The timers are for secondary servers, of which there are none.
func (v view) soa(name string, ttl uint32) dns.RR {
	primary := NameServers(v.tx.Nodes(), v.domain)[0]
	return &dns.SOA{
		Hdr:     header(name, dns.TypeSOA, ttl),
		Ns:      primary.Host + ".",
		Mbox:    "hostmaster." + v.domain + ".",
		Serial:  uint32(v.tx.Meta().Index),
		Refresh: 3600,
		Retry:   600,
		Expire:  1209600,
		Minttl:  negativeTTL,
	}
}

// glue returns the addresses of the name servers.
func (v view) glue() (records []dns.RR) {
	for _, server := range NameServers(v.tx.Nodes(), v.domain) {
		for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
			question := dns.Question{Name: server.Host + ".", Qtype: kind}
			records = append(records, addresses(question, serverTTL, server.Addrs)...)
		}
	}
	return records
}

// addresses returns records for the addresses of the family that the question asks for.
func addresses(q dns.Question, ttl uint32, addrs []netip.Addr) (records []dns.RR) {
	for _, addr := range addrs {
		switch {
		case q.Qtype == dns.TypeA && addr.Is4():
			records = append(records, &dns.A{Hdr: header(q.Name, q.Qtype, ttl), A: addr.AsSlice()})
		case q.Qtype == dns.TypeAAAA && addr.Is6():
			records = append(records, &dns.AAAA{Hdr: header(q.Name, q.Qtype, ttl), AAAA: addr.AsSlice()})
		}
	}
	return records
}

func texts(q dns.Question, values []string) (records []dns.RR) {
	for _, value := range values {
		if q.Qtype == dns.TypeTXT {
			records = append(records, &dns.TXT{Hdr: header(q.Name, q.Qtype, challengeTTL), Txt: []string{value}})
		}
	}
	return records
}

// shuffled shuffles the records, which spreads the clients that take the first address over the servers.
func shuffled(records []dns.RR) []dns.RR {
	rand.Shuffle(len(records), func(i, j int) { records[i], records[j] = records[j], records[i] })
	return records
}
