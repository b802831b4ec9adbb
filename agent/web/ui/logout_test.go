package ui

import (
	"context"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"waypoint/client"

	"waypoint/api/authpb"
	"waypoint/protocol"
	"waypoint/test/must"
)

// withToken sends the token of client.WithToken, as the connection of a node's UI does.
type withToken struct{ grpc.ClientConnInterface }

func (c withToken) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	ctx = metadata.AppendToOutgoingContext(ctx, protocol.HeaderAuthorization, "Bearer "+client.TokenOf(ctx))
	return c.ClientConnInterface.Invoke(ctx, method, args, reply, opts...)
}

func TestALogoutEndsAllSessionsOfItsBrowserAndNoOthers(t *testing.T) {
	n := startNode(t)
	s, err := New(Config{Conn: withToken{n.server.Dial("")}, Now: time.Now, Logger: hclog.NewNullLogger()})
	must.NoError(t, err)
	t.Cleanup(s.Close)
	site := httptest.NewTLSServer(s)
	t.Cleanup(site.Close)

	post := func(jar http.CookieJar, path string) (session string) {
		t.Helper()
		browser := &http.Client{Transport: site.Client().Transport, Jar: jar}
		browser.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		answer, err := browser.PostForm(site.URL+path, url.Values{"token": {n.User}, "next": {"/jobs"}})
		must.NoError(t, err)
		must.NoError(t, answer.Body.Close())
		if answer.StatusCode != http.StatusSeeOther {
			t.Fatalf("%s answers with %s", path, answer.Status)
		}
		return answer.Cookies()[0].Value
	}
	laptop, err := cookiejar.New(nil)
	must.NoError(t, err)
	monday, tuesday, phone := post(laptop, "/login"), post(laptop, "/login"), post(nil, "/login")
	post(laptop, "/logout")

	for session, want := range map[string]bool{monday: false, tuesday: false, phone: true} {
		_, err := authpb.NewAuthClient(n.server.Dial(session)).WhoAmI(t.Context(), &authpb.WhoAmIRequest{})
		if (err == nil) != want {
			t.Errorf("session %.30s gives %v, want that it works: %t", session, err, want)
		}
	}
}
