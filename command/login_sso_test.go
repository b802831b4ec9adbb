package command

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/ssopb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/internal/token"
	"waypoint/test/clitest"
)

const ssoService = "waypoint.sso.SSOService/"

// withSSO is a terminal whose context has a token that has expired, at a cluster with single sign-on.
func withSSO(t *testing.T, typed string) *clitest.Fixture {
	w, _ := stranger(t)
	w.Succeeds("context", "create", "prod", "-addr=a:1", "-ca=sha256:aa", "-token=old")
	w.Stdin = strings.NewReader(typed)
	w.TTY.Streams[w.Stdin] = true
	w.Cluster.Answers["waypoint.auth.Auth/WhoAmI"] = func(context.Context, proto.Message) (proto.Message, error) {
		if w.Cluster.Called(ssoService+"GetProvider") == 0 {
			return nil, errs.New(errs.Unauthenticated, "the token has expired")
		}
		return &authpb.WhoAmIResponse{Kind: "user", Subject: "ann"}, nil
	}
	w.Cluster.Answer(ssoService+"GetProvider", &ssopb.GetProviderResponse{Name: "Acme", Url: "https://ui.example"})
	return w
}

// savedToken checks that the next command has the token T1 with this hash.
func savedToken(w *clitest.Fixture, hash []byte) {
	w.T.Helper()
	w.Succeeds("token", "list")
	if id, got, err := token.Parse(w.Targets[len(w.Targets)-1].Token); id != "T1" || !bytes.Equal(got, hash) {
		w.T.Errorf("the next command has token %q: %v", id, err)
	}
}

func TestLoginOpensBrowserWhenSavedTokenHasExpired(t *testing.T) {
	w := withSSO(t, "")
	w.Environ = append(w.Environ, "DISPLAY=:0")
	w.Cluster.Answer(ssoService+"StartLogin", &ssopb.StartLoginResponse{Url: "https://id.example/auth", State: "own", Ticket: []byte("ticket")})
	w.Cluster.Answers[ssoService+"FinishLogin"] = func(ctx context.Context, _ proto.Message) (proto.Message, error) {
		if until, ok := ctx.Deadline(); ok {
			t.Errorf("without servers, the client would retry until %s", until)
		}
		return &ssopb.FinishLoginResponse{Token: &authpb.Token{Id: "T1"}}, nil
	}
	var pages string
	queries := []string{"state=other&code=forged", "state=own&code=good"}
	w.OpenBrowser = func(context.Context, string) error {
		for _, query := range queries {
			answer, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/login/callback?%s", w.Cluster.Request(ssoService+"StartLogin").(*ssopb.StartLoginRequest).GetPort(), query))
			if err != nil {
				return err
			}
			text, _ := io.ReadAll(answer.Body)
			answer.Body.Close()
			pages += string(text)
		}
		return nil
	}
	w.Fails(cli.ExitFailure, "rejected the token", "login", "-token=given")
	w.Prints("Logged in as user ann. Selected context \"prod\": a:1, b:9701, c:9701\n", "login", "-callback-port=0")
	finish := w.Cluster.Request(ssoService + "FinishLogin").(*ssopb.FinishLoginRequest)
	if finish.GetCode() != "good" || string(finish.GetTicket()) != "ticket" || !strings.Contains(pages, "not the login") || !strings.Contains(pages, "You are logged in") {
		t.Errorf("the login ends with %v, and the browser shows:\n%s", finish, pages)
	}
	savedToken(w, finish.GetSecretHash())
	w.Cluster.Answer(ssoService+"StartLogin", &ssopb.StartLoginResponse{Url: "file:///etc/passwd"})
	w.Fails(cli.ExitFailure, "no web page", "login", "-sso", "-callback-port=0")
}

func TestLoginAsksForCodeWithoutBrowser(t *testing.T) {
	w := withSSO(t, "typo\n7K2M-Q9XD-041B\r\n")
	w.Environ = append(w.Environ, "SSH_CONNECTION=x")
	w.Cluster.Answers[ssoService+"RedeemCode"] = func(_ context.Context, request proto.Message) (proto.Message, error) {
		if request.(*ssopb.RedeemCodeRequest).GetCode() != "7K2M-Q9XD-041B" {
			return nil, errs.New(errs.NotFound, "the code is not known")
		}
		return &ssopb.RedeemCodeResponse{Token: &authpb.Token{Id: "T1", ExpiresAt: clitest.Ago(-12 * time.Hour)}}, nil
	}
	const want = "To log in with Acme, open this page on any device:\n\n  https://ui.example/login/code\n\n" +
		"Code from that page: the code is not known\nCode from that page: Your token expires in 12h.\n"
	if code, _, stderr := w.Run("login"); code != 0 || stderr != want {
		t.Fatalf("exit code %d:\n%s", code, stderr)
	}
	savedToken(w, w.Cluster.Request(ssoService+"RedeemCode").(*ssopb.RedeemCodeRequest).GetSecretHash())
	w.Cluster.Answer(ssoService+"GetProvider", &ssopb.GetProviderResponse{})
	w.Fails(cli.ExitFailure, "has no single sign-on", "login", "-sso")
	w.Fails(cli.ExitUsage, "-token excludes", "login", "-no-browser", "-token=x")
}

func TestCtrlCEndsThePromptForTheCode(t *testing.T) {
	w := withSSO(t, "")
	keyboard, keys := io.Pipe()
	defer keys.Close()
	w.Stdin = keyboard
	go func() {
		_, _ = io.WriteString(keys, "7K") // returns when the prompt reads
		w.Interrupts <- os.Interrupt
	}()
	if code, _, stderr := w.Run("login", "-no-browser"); code == 0 || !strings.Contains(stderr, "interrupted") {
		t.Errorf("exit code %d:\n%s", code, stderr)
	}
}
