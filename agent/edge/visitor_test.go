package edge

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/projectpb"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// user makes a user token, by default a visitor's, and returns its ID.
func (c *cluster) user(row *authpb.Token) string {
	row.Id = ids.New()
	row.Kind = authpb.TokenKind_TOKEN_KIND_USER
	row.Role = cmp.Or(row.Role, authpb.Role_ROLE_VISITOR)
	rpctest.Put(c.Fixture, row)
	return row.Id
}

func (c *cluster) ticket(host, token string) string {
	link, err := c.edge.Ticket(host, token)
	must.NoError(c.t, err)
	_, query, _ := strings.Cut(link, "?")
	return query
}

// logIn returns the line of the header that has the cookie.
func (c *cluster) logIn(host, token string) string {
	c.t.Helper()
	cookie, _, _ := strings.Cut(c.answers("303", host, "/?"+c.ticket(host, token)).Get("Set-Cookie"), ";")
	return "Cookie: " + cookie
}

func login(except ...string) *hostnamepb.Rules {
	return &hostnamepb.Rules{Login: true, LoginExcept: except}
}

// withLogin has an app that answers with the target and the user, and that fails the test if it gets too much.
func withLogin(t *testing.T, change func(*Config)) *cluster {
	c := behindProxy(t, change)
	c.deploy("d2", &deploymentpb.Service{Private: true})
	c.start("i2", "d2", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		all := fmt.Sprint(r.RequestURI, r.Header, r.Trailer)
		for _, text := range []string{"forged", "h2c", ticketName, cookieName} {
			if strings.Contains(all, text) {
				t.Errorf("the app gets %s", all)
			}
		}
		if r.Header.Get("Upgrade") != "websocket" {
			fmt.Fprint(w, r.RequestURI, " ", r.Header[userHeader])
			return
		}
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			defer conn.Close()
			fmt.Fprint(conn, "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			_, _ = io.Copy(conn, conn)
		}
	})
	c.release("d2")
	c.rules(web, login("/open"), "")
	return c
}

func TestALoginGuardsAllURLsOfItsApp(t *testing.T) {
	c := withLogin(t, nil)
	c.domain("shop.example")
	ann := c.user(&authpb.Token{Subject: "ann", Projects: []string{"shop"}})
	for _, host := range []string{"web.localhost", "web--v1.localhost", "shop.example"} {
		c.answers("403", host, "/")
		c.answers("200", host, "/open/a%20b.css")
		if got := c.answers("200", host, "/", c.logIn(host, ann)).Get("Cache-Control"); got != "private" {
			t.Errorf("%s tells caches %q", host, got)
		}
	}
	cookie := c.logIn("shop.example", ann)
	c.answers("403", "web.localhost", "/", cookie)
	c.answers("403", "shop.example", "/", strings.Replace(cookie, ann, c.user(&authpb.Token{}), 1))
	c.answers("403", "web--v2.localhost", "/open")
	for _, token := range []string{"", c.user(&authpb.Token{Projects: []string{"blog"}}), c.user(&authpb.Token{Workspaces: []string{"pr-*"}})} {
		c.answers("403", "web.localhost", "/?"+c.ticket("web.localhost", token))
	}
	for _, target := range []string{"/opener", "/OPEN", "/%6fpen", "/open%2fx", "/open/../x", "/open/.%2E/x", "/open/%c0%ae%c0%ae/x", "/x?/open"} {
		c.answers("403", "web.localhost", target)
	}
	c.release("d1")
	c.answers("403", "web.localhost", "/")

	c.withBackOffice("shop.example", "/office")
	c.rules(web, nil, "")
	c.rules(backOffice, login(), "")
	c.answers("200 web", "shop.example", "/")
	c.answers("403", "shop.example", "/office")
	c.answers("200 office", "shop.example", "/office", c.logIn("shop.example", ann))
}

func TestOnlyTheEdgeNamesTheUser(t *testing.T) {
	const host = "web.localhost"
	c := withLogin(t, nil)
	ann := c.user(&authpb.Token{Subject: "ann@example.com", Role: authpb.Role_ROLE_VIEWER})
	lines := []string{c.logIn(host, ann), "x-waypoint-user: forged", "X_Waypoint_User: forged", "X.WAYPOINT-user: forged"}
	c.answers("200 /?b=%zz&a [ann@example.com]", host, "/?b=%zz&"+ticketName+"=old&a", lines...)
	c.answers("200 / [ann@example.com]", host, "/", lines[0], "Connection: X-Waypoint-User")
	c.answers("200 /open []", host, "/open", lines...)
	c.answers("200 /open []", host, "/open", "X_Original_URL: /forged", "Connection: Upgrade", "Upgrade: h2c")
	c.answers("303", host, "/open?"+c.ticket(host, ann))
	c.answers("200 / [boss%0A (via ann@example.com)]", host, "/", c.logIn(host, c.user(&authpb.Token{Subject: "boss\n", CreatedBy: ann})))
	codes := c.raw("POST /open?" + c.ticket(host, ann) + " HTTP/1.1\r\nHost: web.localhost\r\nConnection: close\r\n" +
		"Transfer-Encoding: chunked\r\nTrailer: Sum\r\n\r\n1\r\na\r\n0\r\nX-Waypoint-User: forged\r\n\r\n")
	if fmt.Sprint(codes) != "[200]" {
		t.Errorf("a request with a trailer gets %v", codes)
	}
	c.rules(web, nil, "")
	c.answers("200 / []", host, "/", lines...)
}

func TestVisitsEndWithTheirToken(t *testing.T) {
	const host = "web.localhost"
	var passed atomic.Int64
	c := withLogin(t, func(cfg *Config) { cfg.Now = func() time.Time { return time.Now().Add(time.Duration(passed.Load())) } })
	ann := c.user(&authpb.Token{})
	cookie := c.logIn(host, c.user(&authpb.Token{Session: true, CreatedBy: ann}))
	conn, err := net.Dial("tcp", c.addr)
	must.NoError(t, err)
	defer conn.Close()
	must.NoError(t, conn.SetDeadline(time.Now().Add(wait.Scaled(limit))))
	fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: %s\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n%s\r\n\r\n", host, cookie)
	if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, "101") {
		t.Fatal(line, err)
	}
	c.Do(&commandpb.Command_TokenRevoke{TokenRevoke: &commandpb.TokenRevoke{Id: ann}})
	_, err = io.ReadAll(conn)
	must.NoError(t, err)
	c.answers("403", host, "/", cookie)

	cookie = c.logIn(host, c.user(&authpb.Token{ExpiresAt: timestamppb.New(time.Now().Add(time.Hour))}))
	passed.Store(int64(time.Hour))
	c.answers("403", host, "/", cookie)
}

func TestForksAndPreviewsKeepTheLogin(t *testing.T) {
	c := withLogin(t, nil)
	c.EmptyPreview("shop", 7)
	own := c.serveIn("pr-7", "web")
	c.serveIn("pr-7", "added")
	c.answers("403", "web-pr-7.localhost", "/")
	c.answers("403", "added-pr-7.localhost", "/open")
	c.rules(own, login("/open", "/more"), "")
	c.answers("200", "web-pr-7.localhost", "/open")
	c.answers("403", "web-pr-7.localhost", "/more")

	copied := c.serveIn("copy", "web")
	c.rules(copied, login(), "")
	rpctest.Put(c.Fixture, &projectpb.Fork{Project: "shop", Workspace: "copy", From: "default", Complete: true})
	for _, rules := range []*hostnamepb.Rules{nil, {Allow: []string{"0.0.0.0/0"}}} {
		c.rules(copied, rules, "")
		c.answers("403 The site at web-shop.localhost needs a login", "web-shop.localhost", "/", "X-Forwarded-For: 192.0.2.1")
	}
}

func TestNoReadingOfAPathLeavesItsException(t *testing.T) {
	parts := strings.Fields(`/ / / . . %2e %252e %2f %5c \ ; %09 %00 %ef%bc%8e a open`)
	lenient := strings.NewReplacer(`\`, "/", ";", "", "\t", "", "\x00", "", "\uff0e", ".")
	random := rand.New(rand.NewPCG(1, 2))
	for range 20000 {
		sent := "/open"
		for range random.IntN(7) {
			sent += parts[random.IntN(len(parts))]
		}
		if matchException([]string{"/open"}, sent) == "" {
			continue
		}
		read := sent
		for range 3 {
			if !strings.HasPrefix(path.Clean(lenient.Replace(read))+"/", "/open/") {
				t.Fatalf("%q is open, and can be read as %q", sent, read)
			}
			read, _ = url.PathUnescape(read)
		}
	}
}
