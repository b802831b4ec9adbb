package webhook_test

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent/edge/webhook"
	"waypoint/errs"
)

const (
	secret = "a secret"
	path   = "/hooks/"
)

// receiver counts the polls of a handler.
type receiver struct {
	*webhook.Handler
	polls   []string
	failure error
}

func newReceiver() *receiver {
	r := &receiver{}
	r.Handler = webhook.New(webhook.Config{
		Path: path,
		Secret: func(project string) ([]byte, error) {
			switch project {
			case "shop":
				return []byte(secret), nil
			case "long":
				return []byte(strings.Repeat(secret, 50)), nil
			case "signing":
				return []byte("whsec_" + base64.StdEncoding.EncodeToString([]byte(secret))), nil
			case "broken":
				return nil, errors.New("no key")
			}
			return nil, nil
		},
		Poll: func(_ context.Context, project string) error {
			if r.failure == nil {
				r.polls = append(r.polls, project)
			}
			return r.failure
		},
		Logger: hclog.NewNullLogger(),
	})
	return r
}

func (r *receiver) send(project, body string, headers ...string) int {
	return r.stream(project, strings.NewReader(body), headers...)
}

func (r *receiver) stream(project string, body io.Reader, headers ...string) int {
	request := httptest.NewRequest(http.MethodPost, path+project, body)
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	answer := httptest.NewRecorder()
	r.ServeHTTP(answer, request)
	return answer.Code
}

func sign(key, body string) string {
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(body))
	return hex.EncodeToString(mac.Sum(nil))
}

// standard returns the headers of the Standard Webhooks specification, which GitLab sends with a
// signing token.
func standard(key, body string, age time.Duration, more ...string) []string {
	sent := fmt.Sprint(time.Now().Add(-age).Unix())
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte("id." + sent + "." + body))
	return append(more, "webhook-id", "id", "webhook-timestamp", sent, "webhook-signature", "v1,b2xk v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
}

func basic(password string) []string {
	return []string{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte("any:"+password))}
}

func TestWhoKnowsTheSecretMakesTheClusterPoll(t *testing.T) {
	body := `{"ref": "refs/heads/main"}`
	for name, c := range map[string]struct {
		headers []string
		project string
		want    int
	}{
		"GitHub":                  {[]string{"X-Hub-Signature-256", "sha256=" + sign(secret, body)}, "shop", 204},
		"Gitea":                   {[]string{"X-Gitea-Signature", sign(secret, body)}, "shop", 204},
		"GitLab":                  {[]string{"X-Gitlab-Token", secret}, "shop", 204},
		"GitLab, long secret":     {[]string{"X-Gitlab-Token", strings.Repeat(secret, 50)}, "long", 204},
		"Bitbucket":               {[]string{"X-Hub-Signature", "sha256=" + sign(secret, body)}, "shop", 204},
		"Bitbucket, wrong":        {[]string{"X-Hub-Signature", "sha256=" + sign("guess", body)}, "shop", 403},
		"GitHub with SHA-1":       {[]string{"X-Hub-Signature", "sha1=00", "X-Hub-Signature-256", "sha256=" + sign(secret, body)}, "shop", 204},
		"Azure DevOps":            {basic(secret), "shop", 204},
		"Azure DevOps, wrong":     {basic("guess"), "shop", 403},
		"signing token":           {standard(secret, body, 0), "signing", 204},
		"signing and other token": {standard(secret, body, 0, "X-Gitlab-Token", "old"), "signing", 204},
		"token and other signing": {standard("new", body, 0, "X-Gitlab-Token", secret), "shop", 204},
		"wrong signing token":     {standard("guess", body, 0), "signing", 403},
		"signed another body":     {standard(secret, "", 0), "signing", 403},
		"signed an hour ago":      {standard(secret, body, time.Hour), "signing", 403},
		"signed without a key":    {standard("", body, 0), "shop", 403},
		"wrong signature":         {[]string{"X-Hub-Signature-256", "sha256=" + sign("guess", body)}, "shop", 403},
		"other body":              {[]string{"X-Hub-Signature-256", "sha256=" + sign(secret, "")}, "shop", 403},
		"malformed":               {[]string{"X-Hub-Signature-256", "sha256=xyz"}, "shop", 403},
		"wrong token":             {[]string{"X-Gitlab-Token", "guess"}, "shop", 403},
		"nothing":                 {nil, "shop", 403},
		"unknown project":         {[]string{"X-Gitlab-Token", secret}, "other", 403},
		"no secret, empty":        {[]string{"X-Hub-Signature-256", "sha256=" + sign("", body)}, "other", 403},
		"no secret, token":        {[]string{"X-Gitlab-Token", ""}, "other", 403},
		"secret not readable":     {[]string{"X-Gitlab-Token", secret}, "broken", 503},
	} {
		r := newReceiver()
		if got := r.send(c.project, body, c.headers...); got != c.want || (len(r.polls) == 1) != (c.want == 204) {
			t.Errorf("%s: status %d, polled %v", name, got, r.polls)
		}
	}
}

func TestRepeatedDeliveriesAreDropped(t *testing.T) {
	r := newReceiver()
	send := func(id string) {
		t.Helper()
		if got := r.send("shop", "", "X-Gitlab-Token", secret, "X-GitHub-Delivery", id); got != 204 {
			t.Errorf("status %d", got)
		}
	}
	send("1")
	send("1")
	send("2")
	send("")
	send("")
	if len(r.polls) != 4 {
		t.Errorf("%d polls, want one for each ID and each message without one", len(r.polls))
	}
	for i := range 2000 {
		send(fmt.Sprint("many", i))
	}
	send("1")
	if len(r.polls) != 2005 {
		t.Errorf("%d polls: old deliveries are remembered for ever", len(r.polls))
	}
}

func TestFailedPollIsNotADelivery(t *testing.T) {
	r := newReceiver()
	r.failure = errs.New(errs.Unavailable, "no quorum")
	if got := r.send("shop", "", "X-Gitlab-Token", secret, "X-GitHub-Delivery", "1"); got != 503 {
		t.Errorf("status %d", got)
	}
	r.failure = nil
	if got := r.send("shop", "", "X-Gitlab-Token", secret, "X-GitHub-Delivery", "1"); got != 204 || len(r.polls) != 1 {
		t.Errorf("again: status %d, %d polls", got, len(r.polls))
	}
}

func TestLargeMessagesAreNotKept(t *testing.T) {
	r := newReceiver()
	body := strings.Repeat("x", 32<<20+1)
	signature := "sha256=" + sign(secret, body[1:])
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got := r.send("shop", body[1:], "X-Hub-Signature", signature)
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; got != 204 || used > 1<<20 {
		t.Errorf("32 MiB: status %d, %d bytes of memory", got, used)
	}
	announced := strings.NewReader(body)
	if got := r.stream("shop", announced, "X-Gitlab-Token", secret); got != 413 || announced.Len() < len(body) {
		t.Errorf("a byte more: status %d, %d bytes left to read", got, announced.Len())
	}
	if got := r.stream("shop", io.MultiReader(announced), "X-Gitlab-Token", secret); got != 413 {
		t.Errorf("a byte more, without a length: status %d", got)
	}
}

func TestOtherRequestsAreRefused(t *testing.T) {
	r := newReceiver()
	answer := httptest.NewRecorder()
	r.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, path+"shop", nil))
	if answer.Code != 405 || len(r.polls) != 0 {
		t.Errorf("GET: status %d, %d polls", answer.Code, len(r.polls))
	}
}
