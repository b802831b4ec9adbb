package zone

import (
	"net"
	"testing"
	"time"

	"github.com/miekg/dns"
)

func TestANodeThatIsCutOffAnswersOnlyARepeatedQuestion(t *testing.T) {
	f := newFixture()
	isCutOff := false
	f.cfg.IsCutOff = func() bool { return isCutOff }
	now := time.Unix(1e9, 0)
	resolver := &net.UDPAddr{IP: net.ParseIP("198.51.100.1")}
	want := func(what string, client net.Addr, name string, wantAnswer bool) {
		t.Helper()
		if got := !f.defers(new(dns.Msg).SetQuestion(name, dns.TypeA), client, now); got != wantAnswer {
			t.Errorf("%s is answered: %t, want %t", what, got, wantAnswer)
		}
	}

	want("a question to a node with a leader", resolver, "web.apps.test.", true)
	isCutOff = true
	want("a first question", resolver, "web.apps.test.", false)
	want("its repetition at once", resolver, "web.apps.test.", false)
	now = now.Add(headStart)
	want("its repetition from a neighbor", &net.UDPAddr{IP: net.ParseIP("198.51.100.2")}, "wEb.apps.test.", true)
	want("a question over TCP", &net.TCPAddr{IP: net.ParseIP("203.0.113.1")}, "web.apps.test.", true)
	now = now.Add(addressLife)
	want("the question after another server's answer has expired", resolver, "web.apps.test.", false)
}
