package lock

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/token"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// node is a server on a state machine in memory. Package test/lock has those with Raft.
type node struct {
	*rpctest.Fixture
	server *Server
	routes *http.ServeMux
	id     string // of a token of the namespace "db"
	token  string
}

// CallLeader makes one attempt.
func (n *node) CallLeader(ctx context.Context, _ time.Duration, fn func(context.Context) error) error {
	return fn(ctx)
}

func newNode(t testing.TB, rate int) *node {
	n := &node{Fixture: rpctest.New(t), routes: http.NewServeMux()}
	renew := func(_ context.Context, namespace string, id int64) (int64, error) {
		return n.Store.Read().LockLease(namespace, id).GetTtl(), nil
	}
	n.server = New(Config{Store: n.Store, Consensus: n, Renew: renew, Now: time.Now, Rate: rate})
	n.server.Register(n.routes)
	row, text := n.Token(authpb.TokenKind_TOKEN_KIND_DATABASE, "db")
	n.id, n.token = row.GetId(), text
	return n
}

// answer is the body of an answer, and its error.
type answer struct {
	Body  string
	Code  codes.Code
	Error string
}

// recorder can take a watch.
type recorder struct{ *httptest.ResponseRecorder }

func (recorder) SetWriteDeadline(time.Time) error { return nil }

func (n *node) post(token, method, body string) answer {
	n.TB().Helper()
	r, w := httptest.NewRequest(http.MethodPost, "/v3/"+method, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Authorization", token)
	n.routes.ServeHTTP(recorder{w}, r)
	a := answer{Body: strings.TrimSpace(w.Body.String())}
	must.NoError(n.TB(), json.NewDecoder(w.Body).Decode(&a))
	if (w.Code == http.StatusOK) != (a.Code == codes.OK) {
		n.TB().Errorf("status %d comes with %s", w.Code, a.Body)
	}
	return a
}

func (n *node) ok(method, body string) string {
	n.TB().Helper()
	a := n.post(n.token, method, body)
	if a.Code != codes.OK {
		n.TB().Fatalf("%s %s: %s", method, body, a.Body)
	}
	return a.Body
}

// calls has a valid request for each method that needs a token. "YQ==" is "a".
func calls() map[string]string {
	return map[string]string{
		"kv/range": `{"key":"YQ=="}`, "kv/put": `{"key":"YQ=="}`, "kv/deleterange": `{"key":"YQ=="}`, "kv/txn": `{}`,
		"lease/grant": `{"TTL":20}`, "lease/revoke": `{"ID":"1"}`, "lease/keepalive": `{"ID":"1"}`, "watch": `{"create_request":{"key":"YQ=="}}`,
	}
}

func TestOnlyTheTokenOfADatabaseIsAccepted(t *testing.T) {
	n := newNode(t, 0)
	row, revoked := n.Token(authpb.TokenKind_TOKEN_KIND_DATABASE, "db")
	n.Revoke(row.GetId())
	_, expired := n.TokenUntil(authpb.TokenKind_TOKEN_KIND_DATABASE, "db", time.Now().Add(-time.Second))
	_, entrypoint := n.Token(authpb.TokenKind_TOKEN_KIND_ENTRYPOINT, "db")
	for _, text := range []string{"", "nonsense", n.User, revoked, expired, entrypoint, token.New().Text(n.id), token.New().Text("unknown")} {
		want := errBadToken
		if text == "" {
			want = errNoToken
		}
		for method, body := range calls() {
			if got := n.post(text, method, body); got.Error != want.Error() {
				t.Errorf("%s with %q: %s", method, text, got.Body)
			}
		}
		if got := n.post("", "auth/authenticate", fmt.Sprintf(`{"name":"db","password":%q}`, text)); got.Error != errBadPassword.Error() {
			t.Errorf("the password %q: %s", text, got.Body)
		}
	}
	if got := n.post("", "auth/authenticate", fmt.Sprintf(`{"name":"any","password":%q}`, n.token)); got.Body != fmt.Sprintf(`{"token":%q}`, n.token) {
		t.Errorf("the right password: %s", got.Body)
	}
}

func TestABarredMemberCannotTakeTheLock(t *testing.T) {
	n := newNode(t, 0)
	n.server.cfg.Bars = func(_ *state.Tx, namespace string, key, value []byte) bool {
		return namespace == "db" && string(key) == "a" && string(value) == "b"
	}

	const barred = `{"request_put":{"key":"YQ==","value":"Yg=="}}`
	for _, txn := range []string{
		`{"success":[` + barred + `]}`,
		`{"failure":[` + barred + `]}`,
		`{"success":[{"request_txn":{"success":[` + barred + `]}}]}`,
	} {
		if got := n.post(n.token, "kv/txn", txn); got.Error != errBarred.Error() {
			t.Errorf("%s: got %s, want the error %q", txn, got.Body, errBarred)
		}
	}
	n.ok("kv/txn", `{"success":[{"request_put":{"key":"YQ==","value":"YQ=="}}]}`)
}

func TestADatabaseSeesNothingOfAnother(t *testing.T) {
	n := newNode(t, 0)
	var lease struct{ ID string }
	must.NoError(t, json.Unmarshal([]byte(n.ok("lease/grant", `{"TTL":20}`)), &lease))
	n.ok("kv/put", `{"key":"YQ==","value":"YQ=="}`)
	_, other := n.Token(authpb.TokenKind_TOKEN_KIND_DATABASE, "db2")
	if got := n.post(other, "kv/range", `{"key":"AA==","range_end":"AA=="}`); got.Body != `{"header":{"revision":"1"}}` {
		t.Errorf("all keys: %s", got.Body)
	}
	if got := n.post(other, "lease/keepalive", `{"ID":"`+lease.ID+`"}`); got.Code != codes.OK || strings.Contains(got.Body, "TTL") {
		t.Errorf("a renewal: %s", got.Body)
	}
}

// Patroni demotes a primary after other errors, and exits if its password is refused.
func TestEveryFailureOfTheClusterIsUnavailable(t *testing.T) {
	n := newNode(t, 1000)
	for _, kind := range []errs.Kind{errs.Unavailable, errs.OutcomeUnknown, errs.Exhausted, errs.Unauthenticated, errs.Unimplemented, errs.Internal} {
		n.OnApply(func(*commandpb.Command) error { return errs.New(kind, "failed") })
		n.OnReadBarrier(func(context.Context) error { return errs.New(kind, "failed") })
		all := calls()
		all["auth/authenticate"] = fmt.Sprintf(`{"password":%q}`, token.New().Text("not-here-yet"))
		for method, body := range all {
			if got := n.post(n.token, method, body); got.Code != codes.Unavailable {
				t.Errorf("%s after %v: %s", method, kind, got.Body)
			}
		}
	}
}

func TestRequestsBeyondTheLimitsAreRefused(t *testing.T) {
	n := newNode(t, 1000)
	long := func(bytes int) string { return base64.StdEncoding.EncodeToString(make([]byte, bytes)) }
	nested := func(depth int) string {
		return strings.Repeat(`{"failure":[{"request_txn":`, depth-1) + `{}` + strings.Repeat(`}]}`, depth-1)
	}
	for _, c := range []struct {
		method, body string
		want         codes.Code
	}{
		{"kv/put", `{"key":"` + long(maxKey) + `","value":"` + long(maxValue) + `"}`, codes.OK},
		{"kv/put", `{"key":"` + long(maxKey+1) + `"}`, codes.InvalidArgument},
		{"kv/put", `{"key":"YQ==","value":"` + long(maxValue+1) + `"}`, codes.InvalidArgument},
		{"kv/put", `{"key":"YQ=="}` + strings.Repeat(" ", maxRequest), codes.InvalidArgument},
		{"kv/put", `{"key":"YQ==","ignore_lease":true}`, codes.InvalidArgument},
		{"kv/put", `{"key":`, codes.InvalidArgument},
		{"kv/txn", nested(maxDepth), codes.OK},
		{"kv/txn", nested(maxDepth + 1), codes.InvalidArgument},
		{"kv/txn", `{"success":[{}]}`, codes.InvalidArgument},
		{"kv/txn", `{"failure":[{"request_txn":{}},{"request_txn":{}}]}`, codes.InvalidArgument},
		{"lease/grant", `{"TTL":3601}`, codes.OutOfRange},
		{"watch", `{}`, codes.InvalidArgument},
	} {
		if got := n.post(n.token, c.method, c.body); got.Code != c.want {
			t.Errorf("%s %.80s: %.200s, want %v", c.method, c.body, got.Body, c.want)
		}
	}
	if got := n.ok("lease/grant", `{"TTL":-1}`); !strings.Contains(got, `"TTL":"2"`) {
		t.Errorf("the shortest lease: %s", got)
	}
}

func TestABusyDatabaseStillRenewsAndDelaysNoOther(t *testing.T) {
	n := newNode(t, 1)
	for accepted := 0; n.post(n.token, "kv/put", `{"key":"YQ=="}`).Code != codes.Unavailable; accepted++ {
		if accepted > 10*burst {
			t.Fatal("there is no limit")
		}
	}
	n.ok("lease/keepalive", `{"ID":"1"}`)
	_, other := n.Token(authpb.TokenKind_TOKEN_KIND_DATABASE, "db2")
	if got := n.post(other, "kv/put", `{"key":"YQ=="}`); got.Code != codes.OK {
		t.Errorf("another database: %s", got.Body)
	}
}

func TestLimitsCountBytesAndRunningCalls(t *testing.T) {
	l, id, now := limiter{rate: 10, usage: map[usageID]*usage{}}, usageID{"db", watches}, time.Now()
	var ends []func()
	for range maxRunning {
		end, err := l.begin(id, 0, now)
		must.NoError(t, err)
		ends = append(ends, end)
	}
	if _, err := l.begin(id, 0, now.Add(time.Hour)); err == nil {
		t.Error("one more call may run")
	}
	for _, end := range ends {
		end()
	}
	end, err := l.begin(id, 100*callBytes, now)
	must.NoError(t, err)
	end()
	if _, err := l.begin(id, 0, now.Add(time.Second)); err == nil {
		t.Error("a large call counts as one")
	}
	if _, err := l.begin(usageID{"db2", watches}, 0, now.Add(time.Hour)); err != nil || len(l.usage) != 1 {
		t.Errorf("%d namespaces are remembered: %v", len(l.usage), err)
	}
}

// watch returns the messages that follow the first one.
func (n *node) watch(t *testing.T, start int) *bufio.Reader {
	t.Helper()
	server := httptest.NewServer(n.routes)
	t.Cleanup(server.Close)
	ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(time.Minute))
	t.Cleanup(cancel)
	body := fmt.Sprintf(`{"create_request":{"key":"YQ==","start_revision":%d}}`, start)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, server.URL+"/v3/watch", strings.NewReader(body))
	must.NoError(t, err)
	req.Header.Set("Authorization", n.token)
	response, err := server.Client().Do(req)
	must.NoError(t, err)
	messages := bufio.NewReader(response.Body)
	if first, err := messages.ReadString('\n'); !strings.Contains(first, `"created":true`) {
		t.Fatalf("the watch begins with %q: %v", first, err)
	}
	return messages
}

func TestACanceledWatchEnds(t *testing.T) {
	for name, c := range map[string]struct {
		start int
		then  func(*node)
	}{
		"too old":             {37, func(*node) {}},
		"from before restore": {103, func(*node) {}},
		"revoked":             {0, func(n *node) { n.Revoke(n.id) }},
		"the node stops":      {0, func(n *node) { n.server.EndWatches() }},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, 1000)
			for range 100 {
				n.ok("kv/put", `{"key":"YQ=="}`)
			}
			if oldest, _ := n.watch(t, 38).ReadString('\n'); strings.Count(oldest, "mod_revision") != 64 {
				t.Errorf("the changes that are kept: %s", oldest)
			}
			messages := n.watch(t, c.start)
			c.then(n)
			if rest, err := io.ReadAll(messages); err != nil || !strings.Contains(string(rest), `"canceled":true`) || strings.Contains(string(rest), "events") {
				t.Errorf("the watch ends with %q: %v", rest, err)
			}
		})
	}
}

func FuzzRequests(f *testing.F) {
	for method, body := range calls() {
		f.Add(method, body)
	}
	f.Add("kv/txn", `{"compare":[{"key":"YQ==","target":"VALUE","value":"YQ=="}],"failure":[{"request_txn":{"success":[{"request_put":{"key":"YQ==","lease":"1"}}]}}]}`)
	f.Fuzz(func(t *testing.T, method, body string) {
		if calls()[method] == "" {
			return
		}
		n := newNode(t, 0)
		n.server.EndWatches()
		if got := n.post(n.token, method, body); got.Code == codes.Unavailable {
			t.Errorf("a healthy node answers %s", got.Body)
		}
	})
}
