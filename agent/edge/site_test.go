package edge

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// The password of both is "secret"; the headers are for it, and for "wrong".
const (
	usersOfStaging = "ann:$2y$04$VvZKbdYJx0H3sQ2...fnhOikUGmbVpMS8dPefZhAvKZGYn.rRhXjC\nbo:$apr1$lCZo9rdO$sQD2LgBs.isWXHmnnfDFE.\n"
	asAnn          = "Authorization: Basic YW5uOnNlY3JldA=="
	asBo           = "Authorization: Basic Ym86c2VjcmV0"
	asWrongAnn     = "Authorization: Basic YW5uOndyb25n"
	asNobody       = "Authorization: Basic Y3k6c2VjcmV0"
)

var backOffice = &apppb.Ref{Project: "shop", App: "office", Workspace: "default"}

func (c *cluster) rules(app *apppb.Ref, rules *hostnamepb.Rules, htpasswd string) {
	c.t.Helper()
	c.Do(&commandpb.Command_RulesSet{RulesSet: &commandpb.RulesSet{App: app, Rules: rules, SealedHtpasswd: []byte(htpasswd)}})
}

func (c *cluster) domain(name string) {
	c.t.Helper()
	c.Do(&commandpb.Command_HostnameAdd{HostnameAdd: &commandpb.HostnameAdd{Hostname: &hostnamepb.Hostname{Name: name, App: web}}})
}

// withBackOffice releases a second app, which has no name of its own, at a path.
func (c *cluster) withBackOffice(host, path string) {
	c.t.Helper()
	c.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web", "office"}}})
	c.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{
		Deployment: &deploymentpb.Deployment{Id: "o1", App: backOffice, Entrypoint: true, Service: &deploymentpb.Service{NoHostname: true}},
		Token:      &authpb.Token{Id: ids.New()},
	}})
	c.Do(&commandpb.Command_DeploymentFinish{DeploymentFinish: &commandpb.DeploymentFinish{Id: "o1"}})
	c.start("office", "o1", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "office ", r.RequestURI) })
	c.Do(&commandpb.Command_ReleaseCreate{ReleaseCreate: &commandpb.ReleaseCreate{Release: &deploymentpb.Release{Id: "o1", App: backOffice, DeploymentId: "o1"}}})
	c.Do(&commandpb.Command_ReleaseFinish{ReleaseFinish: &commandpb.ReleaseFinish{Id: "o1"}})
	c.Do(&commandpb.Command_PathAdd{PathAdd: &commandpb.PathAdd{Host: host, Path: path, App: backOffice}})
}

// ask sends a request with exactly that target and those lines of the header, and follows no redirect.
func (c *cluster) ask(method, host, target string, lines ...string) *http.Response {
	c.t.Helper()
	request, err := http.NewRequestWithContext(c.t.Context(), method, "http://"+host, nil)
	must.NoError(c.t, err)
	request.URL.Opaque = target
	for _, line := range lines {
		name, value, _ := strings.Cut(line, ": ")
		request.Header.Add(name, value)
	}
	transport := c.client().Transport.(*http.Transport)
	transport.DisableCompression = true
	answer, err := transport.RoundTrip(request)
	must.NoError(c.t, err)
	c.t.Cleanup(func() { answer.Body.Close() })
	return answer
}

// answers checks that status and body of the answer to a GET request begin with want, and returns its header.
func (c *cluster) answers(want, host, target string, lines ...string) http.Header {
	c.t.Helper()
	answer := c.ask(http.MethodGet, host, target, lines...)
	body, err := io.ReadAll(answer.Body)
	if got := fmt.Sprintf("%d %s", answer.StatusCode, body); err != nil || !strings.HasPrefix(got, want) {
		c.t.Errorf("%s%s with %q: got %q, %v; want %q", host, target, lines, got, err, want)
	}
	return answer.Header
}

// behindProxy is a cluster that trusts what its clients say about theirs.
func behindProxy(t *testing.T, change func(*Config)) *cluster {
	c := newCluster(t, func(cfg *Config) {
		cfg.Proxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
		if change != nil {
			change(cfg)
		}
	})
	c.deploy("d1", nil)
	c.start("i1", "d1", says("web"))
	c.release("d1")
	return c
}

func TestRedirectsKeepPathAndQuery(t *testing.T) {
	c := behindProxy(t, nil)
	c.domain("shop.test")
	c.rules(web, nil, usersOfStaging)
	for name, target := range map[string]string{"www.shop.test": "shop.test", "old.test": "elsewhere.test"} {
		c.Do(&commandpb.Command_HostnameRedirect{HostnameRedirect: &commandpb.HostnameRedirect{Hostname: &hostnamepb.Hostname{Name: name, App: web, Redirect: target}}})
	}
	leads := func(want, host, target string, lines ...string) {
		t.Helper()
		if got := c.answers("308", host, target, lines...).Get("Location"); got != want {
			t.Errorf("%s%s leads to %q, want %q", host, target, got, want)
		}
	}
	leads("http://shop.test:9704/a%2Fb/../c?d=%20&e", "www.shop.test", "/a%2Fb/../c?d=%20&e")
	leads("http://shop.test:9704/a?b", "www.shop.test", "//www.shop.test/a?b") // the client sends a whole URL
	leads("https://elsewhere.test/@a", "old.test", "/@a")
	c.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "stranger", Apps: []string{"web"}}})
	stranger := &apppb.Ref{Project: "stranger", App: "web", Workspace: "default"}
	c.Do(&commandpb.Command_HostnameRedirect{HostnameRedirect: &commandpb.HostnameRedirect{Hostname: &hostnamepb.Hostname{Name: "elsewhere.test", App: stranger, Redirect: "third.test"}}})
	c.Do(&commandpb.Command_HostnameRedirect{HostnameRedirect: &commandpb.HostnameRedirect{Hostname: &hostnamepb.Hostname{Name: "older.test", App: web, Redirect: "elsewhere.test"}}})
	leads("https://elsewhere.test/a", "old.test", "/a") // whatever another project does with that name
	leads("https://shop.test/", "www.shop.test", "/", "X-Forwarded-Proto: https")
	c.certificate(time.Hour, "shop.test")
	leads("https://shop.test:9704/", "www.shop.test", "/")
	c.Do(&commandpb.Command_ChallengeSet{ChallengeSet: &commandpb.ChallengeSet{Challenge: &hostnamepb.Challenge{Token: "t", Answer: "proof"}}})
	c.answers("200 proof", "www.shop.test", challengePath+"t")
	c.answers("200 proof", "shop.test", challengePath+"t")
	c.answers("401", "shop.test", challengePath+"../../admin")
}

func TestPathLeadsToAnotherAppWithItsRules(t *testing.T) {
	c := serving(t, says("web"))
	c.withBackOffice("web", "/office")
	c.answers("200 office /office/a%2Fb?c", "web.localhost", "/office/a%2Fb?c")
	c.answers("200 web", "web.localhost", "/officer")
	c.answers("200 web", "web--v1.localhost", "/office")
	c.answers("400", "web.localhost", "/office/%2e%2e/internal")
	c.rules(backOffice, nil, usersOfStaging)
	c.answers("401", "web.localhost", "/office")
	c.answers("200 office", "web.localhost", "/office", asBo)
	c.answers("200 web", "web.localhost", "/")

	request, answer := httptest.NewRequest(http.MethodGet, "/internal", nil), httptest.NewRecorder()
	request.Host = "web.localhost/office"
	request.SetBasicAuth("bo", "secret")
	if c.edge.serve(answer, request); answer.Code != http.StatusNotFound {
		t.Errorf("a path in the Host header gets %d %s", answer.Code, answer.Body)
	}

	c.Do(&commandpb.Command_DeploymentDestroy{DeploymentDestroy: &commandpb.DeploymentDestroy{Id: "d1"}})
	c.answers("200 office", "web.localhost", "/office", asBo)
	c.Do(&commandpb.Command_PathDelete{PathDelete: &commandpb.PathDelete{Host: "web", Path: "/office"}})
	c.answers("503 The app at web.localhost has not been released", "web.localhost", "/office")
}

func TestPasswordClosesAllURLsOfAnApp(t *testing.T) {
	c := serving(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, "web %q", r.Header.Get("Authorization")) })
	c.domain("shop.test")
	c.answers(`200 web "Bearer x"`, "shop.test", "/", "Authorization: Bearer x")
	c.rules(web, nil, usersOfStaging)
	for _, host := range []string{"shop.test", "web.localhost", "web--v1.localhost"} {
		if got := c.answers("401", host, "/").Get("WWW-Authenticate"); !strings.HasPrefix(got, "Basic realm=") {
			t.Errorf("%s asks with %q", host, got)
		}
		c.answers(`200 web ""`, host, "/", asAnn)
	}
	for _, wrong := range []string{asWrongAnn, asNobody, "Authorization: Bearer x"} {
		c.answers("401", "shop.test", "/", wrong)
	}

	c.edge.hasher.turn <- struct{}{} // no more hashes, also when an instance comes
	c.start("i2", "d1", says("web"))
	c.answers("200 web", "shop.test", "/", asAnn)
	<-c.edge.hasher.turn

	c.rules(web, nil, usersOfStaging[strings.Index(usersOfStaging, "bo:"):])
	c.answers("401", "shop.test", "/", asAnn)
	c.rules(web, nil, "")
	c.answers("200 web", "shop.test", "/")
}

// The runner records a deployment, then its rules, and then starts instances.
func TestRequestThatWaitsDoesNotGetPastNewRules(t *testing.T) {
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	answer := httptest.NewRecorder()
	var visitor sync.WaitGroup
	visitor.Go(func() { c.edge.serve(answer, httptest.NewRequest(http.MethodGet, "http://web--v1.localhost/", nil)) })
	wait.For(t, limit, "the request to wait", func() bool { return c.app().waiting.Load() == 1 })
	c.rules(web, nil, usersOfStaging)
	c.start("i1", "d1", says("web"))
	if visitor.Wait(); answer.Code != http.StatusServiceUnavailable {
		t.Errorf("it gets %d %s", answer.Code, answer.Body)
	}
}

func TestRulesThatCannotBeReadLetNobodyIn(t *testing.T) {
	var hasKey atomic.Bool
	c := behindProxy(t, func(cfg *Config) {
		cfg.Open = func(envelope, _ []byte) ([]byte, error) {
			if !hasKey.Load() {
				return nil, errors.New("unknown key")
			}
			return envelope, nil
		}
	})
	c.rules(web, nil, usersOfStaging)
	c.answers("503", "web.localhost", "/", asAnn)
	hasKey.Store(true)
	c.answers("200", "web.localhost", "/", asAnn)
}

func TestNetworksGoByTheVisitorsAddress(t *testing.T) {
	rules := &hostnamepb.Rules{Allow: []string{"192.0.2.0/24", "2001:db8::/32", "127.0.0.1/32"}}
	c := behindProxy(t, nil)
	c.rules(web, rules, "")
	for hops, want := range map[string]string{
		"192.0.2.7": "200", "::ffff:192.0.2.7": "200", "2001:db8::1, 127.0.0.2": "200", "192.0.2.7:4711": "200",
		"198.51.100.1":            "403 web.localhost is open to certain networks only.\nYour address is 198.51.100.1.",
		"192.0.2.7, 198.51.100.1": "403", // the visitor has sent the first
		"unknown":                 "403", // the proxy's own address does not count
	} {
		c.answers(want, "web.localhost", "/", "X-Forwarded-For: "+hops)
	}
	c.rules(web, rules, usersOfStaging)
	c.answers("401", "web.localhost", "/", "X-Forwarded-For: 192.0.2.7")
	c.answers("403", "web--v1.localhost", "/", "X-Forwarded-For: 198.51.100.1", asAnn)

	direct := serving(t, says("web"))
	direct.rules(web, &hostnamepb.Rules{Allow: []string{"192.0.2.0/24"}}, "")
	direct.answers("403", "web.localhost", "/", "X-Forwarded-For: 192.0.2.7")
}

func TestMaintenanceAndErrorsHaveTheAppsPages(t *testing.T) {
	c := serving(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/crash" {
			panic(http.ErrAbortHandler)
		}
		http.Error(w, "web", http.StatusInternalServerError)
	})
	maintenance := func(retryAfter *durationpb.Duration) {
		c.Do(&commandpb.Command_MaintenanceSet{MaintenanceSet: &commandpb.MaintenanceSet{App: web, RetryAfter: retryAfter}})
	}
	maintenance(durationpb.New(time.Hour))
	c.answers("503 web.localhost is down for maintenance.", "web.localhost", "/")
	c.rules(web, &hostnamepb.Rules{ErrorPage: "<p>Sorry, 100%s", MaintenancePage: "<p>Back soon"}, "")
	header := c.answers("503 <p>Back soon", "web.localhost", "/")
	if header.Get("Retry-After") != "3600" || header.Get("Cache-Control") != "no-store" || header.Get("Content-Type") != "text/html; charset=utf-8" {
		t.Errorf("the header is %v", header)
	}
	c.answers("500 web", "web--v1.localhost", "/")
	maintenance(nil)
	c.answers("500 web", "web.localhost", "/")
	c.answers("502 <p>Sorry, 100%s", "web.localhost", "/crash")
	c.answers("404 The deployment", "web--v9.localhost", "/")
}

func TestGuessingTakesAFifthOfTheTimeAndLetsOthersIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const cost = 100 * time.Millisecond
		var h hasher
		var hashed, refused atomic.Int32
		var guessing sync.WaitGroup
		never := func() bool { return false }
		slow := func() { hashed.Add(1); <-time.After(cost) }
		for i := range maxHashesPerClient + 10 {
			guessing.Go(func() {
				if !h.run(context.Background(), netip.MustParseAddr(fmt.Sprintf("2001:db8::%x", i)), never, slow) {
					refused.Add(1)
				}
			})
		}
		if synctest.Wait(); refused.Load() != 10 {
			t.Errorf("%d were refused at once", refused.Load())
		}
		began := time.Now()
		if !h.run(context.Background(), netip.MustParseAddr("192.0.2.1"), never, func() {}) || time.Since(began) > 5*cost {
			t.Errorf("another client has waited %s", time.Since(began))
		}
		guessing.Wait()
		if used := time.Duration(hashed.Load()-1) * cost; used > hashWait/5 || len(h.clients) != 0 {
			t.Errorf("hashes took %s of %s, and %d clients are left", used, hashWait, len(h.clients))
		}
	})
}
