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

// FuzzVersions checks that no tag follows itself, and that no two tags follow each other.
func FuzzVersions(f *testing.F) {
	f.Add("1.2-ls3", "1.2-ls4")
	f.Add("2.0.0-rc1", "v2.0.0")
	f.Add("1-9f8e7d6", "1-1234567")
	f.Fuzz(func(t *testing.T, first, second string) {
		a, isFirstValid := parseVersion(first)
		b, isSecondValid := parseVersion(second)
		if !isFirstValid || !isSecondValid {
			return
		}
		for _, follows := range []func(a, b version) bool{version.follows, version.followsInOtherForm} {
			if follows(a, a) || (follows(a, b) && follows(b, a)) {
				t.Errorf("%q and %q have no order", first, second)
			}
		}
	})
}
