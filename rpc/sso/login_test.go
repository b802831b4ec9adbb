package sso_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oauth2-proxy/mockoidc"
	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/ssopb"
	"waypoint/errs"
	"waypoint/internal/sso"
	"waypoint/internal/task"
	"waypoint/internal/token"
	"waypoint/test/must"
	"waypoint/test/ssoprovider"
)

func TestLoginEndsOnAnotherNodeAndOutlivesTheProvider(t *testing.T) {
	w := newWorld(t)
	request, secret := w.ann()
	made, err := w.finish(request)
	must.NoError(t, err)
	if left := time.Until(made.GetExpiresAt().AsTime()); left < 11*time.Hour || left > 12*time.Hour || made.GetSecretHash() != nil {
		t.Errorf("the token is %v", made)
	}
	w.provider.Stop()
	who, err := w.whoIs(secret.Text(made.GetId()))
	if err != nil || who.GetSubject() != "ann@example.com" || who.GetRole() != authpb.Role_ROLE_DEVELOPER || !slices.Equal(who.GetProjects(), []string{"shop"}) {
		t.Errorf("the token is that of %v: %v", who, err)
	}
	if again, err := w.first.FinishLogin(t.Context(), request); !proto.Equal(again.GetToken(), made) {
		t.Errorf("a repetition gets %v: %v", again, err)
	}
	request.SecretHash = token.New().Hash()
	w.refuses(request, errs.PermissionDenied, "has been used")
	_, err = w.start(ssopb.Flow_FLOW_WEB)
	w.fails(err, errs.Conflict, "log in with a token")
	w.settings.Rules = w.settings.GetRules()[1:]
	must.NoError(t, w.set(true))
}

func TestLoginTakesOnlyItsOwnAnswer(t *testing.T) {
	w := newWorld(t)
	own, _ := w.ann()
	other, _ := w.ann()
	with := func(change *ssopb.FinishLoginRequest) *ssopb.FinishLoginRequest {
		request := proto.CloneOf(own)
		proto.Merge(request, change)
		return request
	}
	w.refuses(with(&ssopb.FinishLoginRequest{State: other.GetState()}), errs.Invalid, "not started here")
	w.refuses(with(&ssopb.FinishLoginRequest{Ticket: own.GetTicket()[1:]}), errs.Invalid, "not started here")
	w.refuses(with(&ssopb.FinishLoginRequest{Code: other.GetCode()}), errs.Conflict, "invalid_grant") // PKCE
	w.ahead.Store(int64(sso.LoginTimeout))
	w.refuses(own, errs.Invalid, "too long")
	w.ahead.Store(0)
	for name, value := range (ssoprovider.Claims{"nonce": "other", "aud": "other", "azp": "other", "iss": "https://other.example", "exp": 1, "sub": ""}) {
		claims := ssoprovider.Verified("ann@example.com", "shop")
		claims[name] = value
		request, _ := w.visit(ssopb.Flow_FLOW_WEB, claims, nil)
		w.refuses(request, errs.Conflict, "ID token that is not valid")
	}
	w.provider.Replace(mockoidc.JWKSEndpoint, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"keys":[]}`) })
	w.refuses(own, errs.Conflict, "ID token that is not valid")
	w.settings.ClientId = "other"
	must.NoError(t, w.set(false))
	w.refuses(own, errs.Invalid, "provider has changed")
	if tokens := w.Store.Read().Tokens(); len(tokens) != 1 || strings.Contains(w.audit.String(), "Login") {
		t.Errorf("refused logins have left %v and\n%s", tokens, w.audit.String())
	}
}

// Okta leaves groups out of the ID token.
func TestUserInfoAddsWhatTheIDTokenLacks(t *testing.T) {
	w := newWorld(t)
	request, _ := w.visit(ssopb.Flow_FLOW_WEB, ssoprovider.Claims{"email": "ceo@example.com"}, ssoprovider.Verified("ann@other.example", "shop"))
	if made, err := w.finish(request); made.GetRole() != authpb.Role_ROLE_DEVELOPER || made.GetSubject() != "ann@other.example" {
		t.Errorf("the token is %v: %v", made, err)
	}
	request, _ = w.visit(ssopb.Flow_FLOW_WEB, nil, ssoprovider.Claims{"sub": "other", "groups": "shop"})
	w.refuses(request, errs.Conflict, "does not answer as it should")
}

func TestPeopleWithTheSameUserNameAreToldApart(t *testing.T) {
	w := newWorld(t)
	var names []string
	for _, subject := range []string{"1", "2", "1"} {
		request, _ := w.visit(ssopb.Flow_FLOW_LOOPBACK, ssoprovider.Claims{"sub": subject, "preferred_username": "admin", "email_verified": false, "groups": "shop"}, nil)
		made, err := w.finish(request)
		must.NoError(t, err)
		names = append(names, made.GetSubject())
	}
	if !strings.HasPrefix(names[0], "unverified:admin#") || names[0] == names[1] || names[0] != names[2] {
		t.Errorf("their names are %q", names)
	}
}

func TestAuditLogNamesWhoGotInAndWhoDidNot(t *testing.T) {
	w := newWorld(t)
	request, _ := w.ann()
	made, err := w.finish(request)
	must.NoError(t, err)
	request, _ = w.visit(ssopb.Flow_FLOW_WEB, ssoprovider.Verified("eve@other.example", "sales"), nil)
	w.refuses(request, errs.PermissionDenied, "eve@other.example has no role")
	for _, want := range []string{
		`"rules":["group:shop=developer:shop","domain:example.com=viewer"]},"outcome":"ok"`,
		`{"id":"` + made.GetId() + `","kind":"user","projects":["shop"],"provider_id":"1234","role":"developer","subject":"ann@example.com"},"outcome":"ok"`,
		`{"provider_id":"1234","subject":"eve@other.example"},"outcome":"permission_denied"`,
	} {
		if !strings.Contains(w.audit.String(), want) {
			t.Errorf("the audit log lacks %s:\n%s", want, w.audit.String())
		}
	}
}

func TestLoginCodeIsExchangedOnce(t *testing.T) {
	w := newWorld(t)
	request, asToken := w.visit(ssopb.Flow_FLOW_CODE, ssoprovider.Verified("ann@example.com"), nil)
	record, err := w.finish(request)
	must.NoError(t, err)
	_, err = w.whoIs(asToken.Text(record.GetId()))
	w.fails(err, errs.Unauthenticated, "")

	request, _ = w.visit(ssopb.Flow_FLOW_CODE, ssoprovider.Verified("ann@example.com", "shop"), nil)
	request.SecretHash = sso.HashCode("7K2M-Q9XD-041B")
	_, err = w.finish(request)
	must.NoError(t, err)
	redeem := func(code string, secret token.Secret) (string, error) {
		made, err := w.first.RedeemCode(t.Context(), &ssopb.RedeemCodeRequest{Code: code, SecretHash: secret.Hash()})
		return secret.Text(made.GetToken().GetId()), err
	}
	_, err = redeem(sso.NewCode(), token.New())
	w.fails(err, errs.NotFound, "not known")
	text, err := redeem("7k2m q9xd o4lb", token.New())
	must.NoError(t, err)
	if who, err := w.whoIs(text); who.GetSubject() != "ann@example.com" || !slices.Equal(who.GetProjects(), []string{"shop"}) {
		t.Errorf("the token is that of %v: %v", who, err)
	}
	_, err = redeem("7K2M-Q9XD-041B", token.New())
	w.fails(err, errs.PermissionDenied, "has been used")
}

func TestProviderIsNotTrustedWithSizesOrRedirects(t *testing.T) {
	w := newWorld(t)
	request, _ := w.ann()
	w.provider.Replace(mockoidc.UserinfoEndpoint, func(http.ResponseWriter, *http.Request) { t.Error("the secret has followed a redirect") })
	w.provider.Replace(mockoidc.TokenEndpoint, http.RedirectHandler(mockoidc.UserinfoEndpoint, http.StatusTemporaryRedirect).ServeHTTP)
	w.refuses(request, errs.Conflict, "does not answer as it should")
	w.provider.Replace(mockoidc.DiscoveryEndpoint, func(out http.ResponseWriter, r *http.Request) {
		fmt.Fprint(out, strings.Repeat(" ", 2<<20))
		w.provider.Discovery(out, r)
	})
	_, err := w.start(ssopb.Flow_FLOW_WEB)
	w.fails(err, errs.Conflict, "does not answer as it should")
}

func TestHangingProviderHoldsFewCalls(t *testing.T) {
	w := newWorld(t)
	arrived, release := make(chan bool, 17), make(chan bool)
	w.provider.Replace(mockoidc.DiscoveryEndpoint, func(http.ResponseWriter, *http.Request) {
		arrived <- true
		<-release
	})
	var calls task.WaitGroup
	defer calls.Wait()
	defer close(release)
	for range 16 {
		calls.Go(func() { _, _ = w.start(ssopb.Flow_FLOW_WEB) })
		<-arrived
	}
	_, err := w.start(ssopb.Flow_FLOW_WEB)
	w.fails(err, errs.Exhausted, "wait for the provider")
	_, err = w.whoIs(w.User)
	must.NoError(t, err)
}

// The addresses are only texts.
func TestCallsWithoutTokenAreLimited(t *testing.T) {
	w := newWorld(t)
	guess := func(times int, address func(int) string) (err error) {
		for i := 0; i < times && !errs.Is(err, errs.Exhausted); i++ {
			w.address.Store(address(i))
			_, err = w.first.RedeemCode(t.Context(), &ssopb.RedeemCodeRequest{Code: sso.NewCode(), SecretHash: token.New().Hash()})
		}
		return err
	}
	w.fails(guess(150, func(i int) string { return fmt.Sprintf("[2001:db8::%x]:1", i) }), errs.Exhausted, "from 2001:db8::/64")
	w.fails(guess(1, func(int) string { return "192.0.2.1:1" }), errs.NotFound, "not known")
	w.fails(guess(2000, func(i int) string { return fmt.Sprintf("[2001:db8:%x::]:1", i+1) }), errs.Exhausted, "this server gets too many")
}

func TestOnePersonCannotFillTheState(t *testing.T) {
	w := newWorld(t)
	var err error
	for i := 0; i < 30 && err == nil; i++ {
		request, _ := w.ann()
		_, err = w.finish(request)
	}
	w.fails(err, errs.Exhausted, "too often")
}

func TestLoginsKeepTheWorkspacesOfTheirRule(t *testing.T) {
	w := newWorld(t)
	w.settings.Rules[0].Workspaces = []string{"staging"}
	must.NoError(t, w.set(true))
	request, _ := w.ann()
	direct, err := w.finish(request)
	must.NoError(t, err)
	code := sso.NewCode()
	request, _ = w.visit(ssopb.Flow_FLOW_CODE, ssoprovider.Verified("ann@example.com", "shop"), nil)
	request.SecretHash = sso.HashCode(code)
	_, err = w.finish(request)
	must.NoError(t, err)
	redeemed, err := w.first.RedeemCode(t.Context(), &ssopb.RedeemCodeRequest{Code: code, SecretHash: token.New().Hash()})
	must.NoError(t, err)
	for _, made := range []*authpb.Token{direct, redeemed.GetToken()} {
		if !slices.Equal(made.GetWorkspaces(), []string{"staging"}) {
			t.Errorf("the token is %v", made)
		}
	}
	if !strings.Contains(w.audit.String(), `"workspaces":["staging"]`) {
		t.Errorf("the audit log lacks the workspaces:\n%s", w.audit.String())
	}
}
