package send

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"waypoint/api/apppb"
	"waypoint/api/notifypb"
	"waypoint/internal/outbound"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

const hostile = "<!channel> @everyone [a](b) ``` {{DATE(x)}} =?utf-8?q?x?= é"

func hostileMessage() *notifypb.Message {
	return &notifypb.Message{Id: "ID", Events: []*notifypb.Event{{Key: "k", Type: "app", Title: hostile, Detail: hostile}}}
}

func parsed(t *testing.T, url string) *Endpoint {
	t.Helper()
	to, err := Parse(url, false)
	must.NoError(t, err)
	return to
}

// Parse makes no connections.
func TestURLsAreRecognizedOrRefusedWithoutShowingThem(t *testing.T) {
	for url, want := range map[string][2]string{ // for an admin, and for others
		"https://hooks.slack.com/services/SECRET":                   {"slack *.slack.com", "slack"},
		"https://discord.com/api/webhooks/1/SECRET":                 {"discord discord.com", "discord"},
		"https://SECRET.environment.api.powerplatform.com/x":        {"teams *.powerplatform.com", "teams"},
		"https://ntfy.sh/SECRET":                                    {"ntfy", "ntfy"},
		"https://notdiscord.com/SECRET":                             {"webhook", "webhook"},
		"ntfy+http://example.com/SECRET":                            {"ntfy", "only admins"},
		"https://example.com:9702/SECRET":                           {"webhook", "only admins"},
		"https://10.0.0.1/SECRET":                                   {"webhook", "not public"},
		"https://169.254.169.254/SECRET":                            {"metadata", "metadata"},
		"smtp://u:SECRET@example.com?from=a@b.c&to=d+x@e.f":         {"email", "email"},
		"smtp://example.com?from=a@b.c&to=d@e.f&tls=off":            {"email", "only admins"},
		"smtp://u:SECRET@example.com?from=a@b.c&to=d@e.f&tls=off":   {"without TLS", "without TLS"},
		"smtp://u:SECRET@example.com?from=a@b.c&to=d@e.f%0ABcc:x@y": {"recipients", "recipients"},
		"https://ntfy.sh/":                                          {"no topic", "no topic"},
		"file://host/SECRET":                                        {"scheme", "scheme"},
		"https://u:SECRET%@example.com":                             {"not valid", "not valid"},
	} {
		for i, word := range want {
			to, err := Parse(url, i == 1)
			got := fmt.Sprint(err)
			if err == nil {
				got = to.Service + " " + to.Host()
			}
			accepted := slices.Contains([]string{slack, discord, teams, ntfy, webhook, email}, strings.Fields(word)[0])
			if !strings.Contains(got, word) || strings.Contains(got, "SECRET") || accepted != (err == nil) {
				t.Errorf("%s, restricted %d: %s, want %s", url, i, got, word)
			}
		}
	}
}

// The test's own server stands for a name that leads into the private network.
func TestEachConnectionOfARestrictedTargetIsChecked(t *testing.T) {
	var calls atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { calls.Add(1) }))
	defer server.Close()
	for _, url := range []string{server.URL, "smtp://" + server.Listener.Addr().String() + "?from=a@b.c&to=d@e.f"} {
		to := parsed(t, url)
		to.reach = outbound.Public
		ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(time.Minute))
		defer cancel()
		if err := (Sender{}).Send(ctx, to, hostileMessage()); !strings.Contains(fmt.Sprint(err), "not public") || calls.Load() > 0 {
			t.Errorf("%s: %v, %d calls", url, err, calls.Load())
		}
	}
}

// The server is a stand-in for all services. The texts are what their documents ask for.
func TestTextStaysTextInEachFormat(t *testing.T) {
	got := make(chan string, 1)
	server := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		user, password, _ := r.BasicAuth()
		got <- fmt.Sprintf("%s %s:%s %s %t %s", r.URL, user, password, r.Header.Get("Idempotency-Key"), json.Valid(body), body)
	}))
	defer server.Close()
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	for service, want := range map[string][]string{ // what must not be there, then what must
		slack:   {"<!", `&lt;!channel&gt;`, `"mrkdwn":false`, `"type":"plain_text"`},
		discord: {"``` {", "/a/b?wait=true", `"allowed_mentions":{"parse":[]}`, `\\@everyone \\[a\\]\\(b\\)`, "''' {{"},
		teams:   {"{{", `"type":"TextRun"`, "application/vnd.microsoft.card.adaptive"},
		ntfy:    {"markdown", "/a/ :token", `"topic":"b"`, `"priority":4`, "Details: " + hostile},
		webhook: {"token\"", `/a/b :token "ID" true`, `"detail":"` + hostile, `"resolved":false`, `"id":"ID"`},
	} {
		must.NoError(t, Sender{Roots: roots}.Send(t.Context(), parsed(t, service+"+https://:token@"+server.Listener.Addr().String()+"/a/b"), hostileMessage()))
		request := <-got
		for i, text := range want {
			if strings.Contains(request, text) != (i > 0) {
				t.Errorf("%s, about %s: %s", service, text, request)
			}
		}
	}
}

func TestErrorsHaveNoSecrets(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var code int
		if _, err := fmt.Sscanf(r.URL.Path, "/SECRET/%d", &code); err != nil {
			_, _ = io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
			return
		}
		w.Header().Set("Location", "/SECRET/200")
		w.Header().Set("Retry-After", "7")
		http.Error(w, r.URL.Path, code)
	}))
	defer server.Close()
	for url, want := range map[string]string{
		server.URL + "/SECRET/500": "status 500 7s false", server.URL + "/SECRET/400": "another format 7s true", server.URL + "/SECRET/307": "not followed",
		server.URL + "/SECRET/hangs": "no answer in time", "https" + server.URL[4:] + "/SECRET": "check the scheme",
	} {
		limit := time.Minute
		if strings.HasSuffix(url, "hangs") {
			limit = 50 * time.Millisecond
		}
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		var e *Error
		if err := (Sender{}).Send(ctx, parsed(t, url), hostileMessage()); !errors.As(err, &e) || strings.Contains(e.Reason, "SECRET") ||
			!strings.Contains(fmt.Sprint(e.Reason, " ", e.RetryAfter, " ", e.Rejected), want) {
			t.Errorf("%s: %#v", url, err)
		}
	}
}

func TestAWebhookThatDoesNotAnswerMayHaveTheMessage(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		cancel()
		<-r.Context().Done()
	}))
	defer server.Close()
	for _, want := range []bool{true, false} { // The second attempt ends before it has sent anything.
		err := Sender{}.Send(ctx, parsed(t, server.URL), hostileMessage())
		if got, ok := errors.AsType[*Error](err); !ok || got.Unconfirmed != want {
			t.Errorf("%#v, want Unconfirmed to be %t", err, want)
		}
	}
}

func TestAStormFitsIntoAMessageWithItsCauseFirst(t *testing.T) {
	m := &notifypb.Message{Dropped: 2}
	long := func(n int) string { return strings.Repeat("*", n) }
	for i := range 50 {
		m.Events = append(m.Events, &notifypb.Event{Key: fmt.Sprint(i), App: &apppb.Ref{}, Title: fmt.Sprintf("shop/app%d is down", i), Detail: "lost contact"})
	}
	m.Events = append(m.Events, &notifypb.Event{Key: "0", Resolved: true, Title: "shop/app0 is up again"},
		&notifypb.Event{Key: "server", Title: long(200), Detail: long(400), Impact: long(250), Next: long(350)})
	title, body := Sender{Server: "n1"}.text(m, chatText)
	content := discordMessage(title, body)["content"].(string)
	if title != long(200)+" (and 50 more)" || utf8.RuneCountInString(content) > 2000 || strings.Contains(body, "app0 is down") || !strings.Contains(body, " more events") {
		t.Errorf("%d characters: %s", utf8.RuneCountInString(content), content)
	}
}

func FuzzParse(f *testing.F) {
	f.Add("smtp://u:p@example.com?from=a@b.c&to=d@e.f")
	f.Add("ntfy+https://example.com/a/b")
	f.Fuzz(func(t *testing.T, text string) {
		if to, err := Parse(text, true); err == nil && strings.ContainsAny(to.Host()+to.mail.from+strings.Join(to.mail.to, ""), "\r\n") {
			t.Errorf("%q has a line break", text)
		}
	})
}
