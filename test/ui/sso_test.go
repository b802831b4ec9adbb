package ui

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"waypoint/test/must"
	"waypoint/test/ssoprovider"
)

// withProvider gives the cluster the stand-in mockoidc as its provider, until the test ends.
func withProvider(t *testing.T) *ssoprovider.Provider {
	t.Helper()
	provider := ssoprovider.Start(t)
	_, err := site.Run(t.Context(), "operator", "sso", "-name=Acme", "-issuer="+provider.Issuer(), "-client-id="+provider.ClientID,
		"-client-secret="+provider.ClientSecret, "-url="+address(""), "-allow=group:hello=developer:hello")
	must.NoError(t, err)
	t.Cleanup(func() {
		_, err := site.Run(site.chromium, "operator", "sso", "-off")
		must.NoError(t, err)
	})
	return provider
}

// TestSingleSignOnByKeyboardOnAPhone logs in to the web UI, and to the command line with a code.
func TestSingleSignOnByKeyboardOnAPhone(t *testing.T) {
	provider := withProvider(t)
	b := open(t)
	b.expect("a request to " + provider.Issuer())
	b.expect("status of 403")
	press := func(groups ...string) {
		provider.Next(ssoprovider.Verified("ann@example.com", groups...), nil)
		b.poll(`document.activeElement.innerText === "Log in with Acme"`)
		b.do("press the button", chromedp.KeyEvent(kb.Enter))
	}
	b.do("open a page", chromedp.EmulateViewport(390, 900), emulation.SetFocusEmulationEnabled(true), chromedp.Navigate(address("/jobs?project=hello")))
	press("<b>" + strings.Repeat("sales", 20))
	b.shows("ann@example.com has no role in this cluster: the provider has sent the groups <b>sales")
	inspect(b, "login-sso")
	press("hello")
	b.poll(`location.pathname + location.search === "/jobs?project=hello" && document.querySelector("form.user")?.textContent.includes("ann@example.com")`)

	provider.Next(ssoprovider.Verified("bob@example.com", "hello"), nil)
	look(b, "login-code", "/login/code", `document.getElementById("code") !== null`)
	var code string
	b.do("read the code", chromedp.Evaluate(`document.getElementById("code").innerText`, &code))
	login := site.Command(t.Context(), "login", "-no-browser", "-addr="+site.Nodes[2].Addr, "-ca="+site.CA)
	login.Env, login.Stdin = append(login.Env, "XDG_CONFIG_HOME="+t.TempDir()), strings.NewReader(code+"\n")
	if out, err := login.CombinedOutput(); !strings.Contains(string(out), "Logged in as user bob@example.com (developer of hello)") {
		t.Errorf("%v:\n%s", err, out)
	}

	provider.Stop()
	b.do("go on", chromedp.Navigate(address("/p/hello/web")))
	b.shows("Releases")
	logins := func() int {
		out, err := site.Run(t.Context(), "token", "list", "-json")
		must.NoError(t, err)
		return strings.Count(out, "single sign-on, web UI")
	}
	before := logins()
	b.do("log out", chromedp.Evaluate(`document.querySelector("form.user").submit()`, nil))
	b.shows("Log in with Acme")
	if after := logins(); before == 0 || after != before {
		t.Errorf("%d of %d logins are left: revoking one ends the jobs and targets of its person", after, before)
	}
	open(t).login(site.Token, "/")
}

// TestSingleSignOnEndsOnAnyNodeButOnlyInItsBrowser follows each redirect by itself.
func TestSingleSignOnEndsOnAnyNodeButOnlyInItsBrowser(t *testing.T) {
	provider := withProvider(t)
	get := func(cookies []*http.Cookie, to string) *http.Response {
		t.Helper()
		jar, err := cookiejar.New(nil)
		must.NoError(t, err)
		page, err := url.Parse(to)
		must.NoError(t, err)
		jar.SetCookies(page, cookies)
		answer, err := (&http.Client{
			Jar: jar, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}).Get(to)
		must.NoError(t, err)
		_, _ = io.Copy(io.Discard, answer.Body)
		answer.Body.Close()
		return answer
	}
	begin := "https://" + site.Nodes[0].HTTP + "/login/sso?next=//elsewhere.example/"
	provider.Next(ssoprovider.Verified("ann@example.com", "hello"), nil)
	own, other := get(nil, begin), get(nil, begin)
	back := strings.Replace(get(nil, own.Header.Get("Location")).Header.Get("Location"), address(""), "https://"+site.Nodes[1].HTTP, 1)
	for _, tt := range []struct {
		name    string
		cookies []*http.Cookie
		want    int
	}{
		{"a browser without a login", nil, http.StatusBadRequest},
		{"a browser with another login", other.Cookies(), http.StatusBadRequest},
		{"its own browser", own.Cookies(), http.StatusSeeOther},
		{"a copy of that", own.Cookies(), http.StatusForbidden},
	} {
		answer := get(tt.cookies, back)
		session := strings.Contains(strings.Join(answer.Header.Values("Set-Cookie"), ""), "__Host-waypoint=wp1_")
		if answer.StatusCode != tt.want || session != (answer.Header.Get("Location") == "/") || session != (tt.want == http.StatusSeeOther) {
			t.Errorf("%s: %s, %v", tt.name, answer.Status, answer.Header)
		}
	}
}
