package registry

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

// FuzzResponse checks what becomes of the URLs and the words in a registry's response. It makes no connection.
func FuzzResponse(f *testing.F) {
	for _, seed := range []string{"http://10.0.0.7:9000/a?b=c", "//[fd12::7]/", "https://user@[fd00:ec2::254]", "<b>no\x1b</b>\n"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		p := &privateHosts{registry: "10.0.0.5"}
		p.withAlias(httptest.NewRequest(http.MethodGet, "/", nil), text)
		for _, host := range p.hosts.Range {
			if addr, err := netip.ParseAddr(hostname(host.(string))); err != nil || scopeOf(addr) != private || checkAddr(addr, false) != nil {
				t.Errorf("%s has an alias", host)
			}
		}
		if line := readable(errors.New(text)); strings.ContainsFunc(line, unicode.IsControl) || utf8.RuneCountInString(line) > maxErrorLength+len("...") {
			t.Errorf("the error is %q", line)
		}
	})
}
