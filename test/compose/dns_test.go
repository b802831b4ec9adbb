//go:build compose

package compose

import (
	"net"
	"os"
	"testing"

	"github.com/miekg/dns"

	"waypoint/test/must"
)

// dnsCommand is the argument with which the program of these tests is a DNS server. BusyBox has no server for UDP.
const dnsCommand = "serve-dns"

// self returns the path of that program. It runs in a container if it was built without cgo, as make does.
func self(t *testing.T) string {
	path, err := os.Executable()
	must.NoError(t, err)
	return path
}

// serveDNS says that known.test has the address 192.0.2.7.
func serveDNS() error {
	record := &dns.A{
		Hdr: dns.RR_Header{Name: "known.test.", Rrtype: dns.TypeA, Class: dns.ClassINET},
		A:   net.IPv4(192, 0, 2, 7),
	}
	return dns.ListenAndServe(":53", "udp", dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		reply.RecursionAvailable = true
		if question := query.Question[0]; question.Name == record.Hdr.Name && question.Qtype == dns.TypeA {
			reply.Answer = []dns.RR{record}
		}
		_ = w.WriteMsg(reply) // The client asks again.
	}))
}
