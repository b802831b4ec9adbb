package probe

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/logspb"
)

const shop = "https://shop.test"

var shopSample = &Sample{routes: []route{{shop + "/", "web", 0}, {shop + "/help", "manual", 0}}}

// version has answers such as "302 /login" by app and path, as in "web/cart". The key "*" stands for all others.
type version map[string]string

func (v version) send(_ context.Context, to route, address *url.URL) (r reply) {
	answer, isKnown := v[to.app+address.Path]
	if !isKnown {
		answer = v["*"]
	}
	_, _ = fmt.Sscan(answer, &r.status, &r.location) // Most answers have no location.
	return r
}

func objectionTo(t *testing.T, before, after version, names ...string) string {
	var paths []Path
	for _, name := range names {
		p := Path{App: "web", URL: shop + name}
		p.SetBefore(shopSample.follow(t.Context(), before.send, p))
		p.SetAfter(shopSample.follow(t.Context(), after.send, p))
		paths = append(paths, p)
	}
	Judge(paths)
	return Objection(paths)
}

func TestRedirectsAreJudgedByWhereTheyEnd(t *testing.T) {
	well := version{"*": "200"}
	installer := version{"*": "302 /install?step=1", "web/install": "200"}
	behindLogin := version{"*": "302 /login", "web/login": "200"}
	const five = "/ /a /b /c /d"
	for name, c := range map[string]struct {
		before, after version
		paths, want   string
	}{
		"a moved page":            {well, version{"*": "200", "web/a": "308 /a/"}, five, ""},
		"two merged pages":        {well, version{"*": "200", "web/a": "302 /new", "web/b": "302 /new"}, five, ""},
		"the only page has moved": {well, version{"*": "200", "web/": "301 /en/"}, "/", ""},
		"the wrong scheme":        {well, version{"*": "200", "web/a": "301 http://shop.test:80/x"}, five, ""},
		"a move to another app":   {well, version{"*": "200", "web/a": "301 /help/a", "web/help/a": "404"}, five, ""},
		"the same login":          {behindLogin, behindLogin, five, ""},
		"a page that was missing": {version{"*": "404"}, installer, five, ""},
		"a move to nowhere": {
			well, version{"*": "200", "web/a": "301 /x", "web/x": "404"}, five, "redirects to " + shop + "/x and answers 404 instead of 200",
		},
		"a loop":                    {well, version{"*": "200", "web/a": "302 /a"}, five, "answers 302 instead of 200"},
		"another host":              {well, version{"*": "200", "web/a": "302 //other.test/"}, five, "answers 302 instead of 200"},
		"a broken login":            {behindLogin, version{"*": "302 /login", "web/login": "500"}, "/", "answers 500 instead of 200"},
		"an installer":              {well, installer, five, "redirects to " + shop + "/install at " + shop + "/ (and worse at 4 more)"},
		"an installer for one page": {well, installer, "/", "redirects to " + shop + "/install"},
		"an installer for a login":  {behindLogin, installer, five, "redirects to " + shop + "/install"},
		"an installer with a token": {well, version{"*": "200", "web/": "302 /setup/kQz81LmPa0"}, "/", secretEnd},
		"pages with new IDs": {
			well, version{"*": "200", "web/a": "301 /p/10000001", "web/b": "301 /p/10000002", "web/c": "301 /p/10000003"}, five, "",
		},
		"an installer beside pictures": {
			version{"*": "200", "web/": "302 /login"}, version{"*": "200", "web/": "302 /install", "web/login": "302 /install"},
			"/ /login /healthz /favicon.ico /logo.png", "redirects to " + shop + "/install",
		},
		"three of many pages": {
			well, version{"*": "200", "web/a": "301 /", "web/b": "301 /", "web/c": "301 /"}, five + " /e /f /g", "worse at 2 more",
		},
	} {
		got := objectionTo(t, c.before, c.after, strings.Fields(c.paths)...)
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: the objection is %q, want %q", name, got, c.want)
		}
	}
}

func TestAForkThatRedirectsWhereProductionDoesNotProvesNothing(t *testing.T) {
	fork := version{"*": "302 /setup", "web/setup": "200"}
	for production, want := range map[int]bool{200: true, 302: false} {
		p := Path{App: "web", URL: shop + "/", Production: production}
		p.SetBefore(shopSample.follow(t.Context(), fork.send, p))
		if p.ProvesNothing() != want {
			t.Errorf("with %d in production: got %t", production, !want)
		}
	}
}

func TestNoRedirectLeavesTheHostAndAnUnchangedVersionPasses(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	names := []string{"/", "/a", "/b", "/help/c", "/kQz81LmPa0"}
	locations := append([]string{"//other.test/", "http://shop.test@other.test/", "../..", "%z", "?x", "mailto:a"}, names...)
	for range 500 {
		v := version{"*": "404"}
		for _, name := range names {
			v["web"+name] = fmt.Sprint([]int{200, 301, 302, 500}[random.IntN(4)], " ", locations[random.IntN(len(locations))])
		}
		if objection := objectionTo(t, v, v, names...); objection != "" {
			t.Fatalf("%v %s", v, objection)
		}
		requests := 0
		shopSample.follow(t.Context(), func(ctx context.Context, to route, address *url.URL) reply {
			requests++
			if address.Host != "shop.test" || requests > maxRedirects+1 {
				t.Fatalf("%v: request %d is for %s", v, requests, address)
			}
			return v.send(ctx, to, address)
		}, Path{App: "web", URL: shop + "/"})
	}
}

func TestTheGapCountsRequestsWithCredentials(t *testing.T) {
	s := &Sample{Paths: []Path{{}}}
	if !strings.Contains(s.Gap(), "only the start pages") {
		t.Errorf("without requests: %q", s.Gap())
	}
	private := served("/account")
	private.HasCredentials = proto.Bool(true)
	s.count([]*logspb.Request{served("/"), served("/"), private, {Method: "POST", Status: 200, InstanceId: "i"}})
	if !strings.HasPrefix(s.Gap(), "1 of 3 recent requests had cookies") {
		t.Errorf("with a private request: %q", s.Gap())
	}
}
