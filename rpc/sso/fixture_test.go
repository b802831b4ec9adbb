package sso_test

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/authpb"
	"waypoint/api/ssopb"
	"waypoint/errs"
	"waypoint/internal/sso"
	"waypoint/internal/token"
	"waypoint/internal/wait"
	"waypoint/rpc/auth"
	"waypoint/rpc/rpctest"
	"waypoint/rpc/serve"
	rpcsso "waypoint/rpc/sso"
	"waypoint/test/must"
	"waypoint/test/ssoprovider"
)

// world is two nodes with one state, and the stand-in mockoidc as their provider.
type world struct {
	*rpctest.Fixture
	t             *testing.T
	provider      *ssoprovider.Provider
	server        *rpctest.Server
	admin         ssopb.SSOServiceClient
	first, second ssopb.SSOServiceClient // without a token
	settings      *ssopb.Settings
	ahead         atomic.Int64 // of the service's clock, a time.Duration
	address       atomic.Value // of callers, a string
	log, audit    wait.Buffer
}

func newWorld(t *testing.T) *world {
	w := &world{Fixture: rpctest.New(t), t: t, provider: ssoprovider.Start(t)}
	w.address.Store("127.0.0.1:1")
	node := func() *rpctest.Server {
		return w.ServeWith(func(cfg *serve.Config) { cfg.Audit = func(line []byte) { _, _ = w.audit.Write(append(line, '\n')) } },
			auth.New(auth.Config{State: w.State()}), rpcsso.New(rpcsso.Config{
				State: w.State(), Keyring: w.Keyring, NodeID: w.NodeID, Logger: hclog.New(&hclog.LoggerOptions{Output: &w.log}),
				Address: func(context.Context) string { return w.address.Load().(string) },
				Now:     func() time.Time { return time.Now().Add(time.Duration(w.ahead.Load())) },
			}))
	}
	w.server = node()
	w.admin, w.first, w.second = ssopb.NewSSOServiceClient(w.server.Dial(w.User)), ssopb.NewSSOServiceClient(w.server.Dial("")), ssopb.NewSSOServiceClient(node().Dial(""))
	w.settings = &ssopb.Settings{Issuer: w.provider.Issuer(), ClientId: w.provider.ClientID, ClientSecret: w.provider.ClientSecret, Url: "https://ui.example"}
	for _, text := range []string{"group:shop=developer:shop", "domain:example.com=viewer"} {
		rule, err := sso.ParseRule(text)
		must.NoError(t, err)
		w.settings.Rules = append(w.settings.Rules, rule)
	}
	must.NoError(t, w.set(false))
	return w
}

func (w *world) set(keepSecret bool) error {
	_, err := w.admin.SetSettings(w.t.Context(), &ssopb.SetSettingsRequest{Settings: w.settings, KeepClientSecret: keepSecret})
	return err
}

func (w *world) start(flow ssopb.Flow) (*ssopb.StartLoginResponse, error) {
	return w.first.StartLogin(w.t.Context(), &ssopb.StartLoginRequest{Flow: flow, Port: sso.LoopbackPort})
}

// visit starts a login on the first node and visits the provider. It does not follow the redirect back.
func (w *world) visit(flow ssopb.Flow, id, info ssoprovider.Claims) (*ssopb.FinishLoginRequest, token.Secret) {
	w.t.Helper()
	started, err := w.start(flow)
	must.NoError(w.t, err)
	w.provider.Next(id, info)
	browser := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	answer, err := browser.Get(started.GetUrl())
	must.NoError(w.t, err)
	answer.Body.Close()
	back, err := answer.Location()
	must.NoError(w.t, err)
	secret := token.New()
	return &ssopb.FinishLoginRequest{Ticket: started.GetTicket(), State: back.Query().Get("state"), Code: back.Query().Get("code"), SecretHash: secret.Hash()}, secret
}

// ann is visit for a developer.
func (w *world) ann() (*ssopb.FinishLoginRequest, token.Secret) {
	w.t.Helper()
	return w.visit(ssopb.Flow_FLOW_LOOPBACK, ssoprovider.Verified("ann@example.com", "shop"), nil)
}

// finish finishes a login on the second node.
func (w *world) finish(request *ssopb.FinishLoginRequest) (*authpb.Token, error) {
	answer, err := w.second.FinishLogin(w.t.Context(), request)
	return answer.GetToken(), err
}

func (w *world) whoIs(text string) (*authpb.WhoAmIResponse, error) {
	return authpb.NewAuthClient(w.server.Dial(text)).WhoAmI(w.t.Context(), &authpb.WhoAmIRequest{})
}

func (w *world) fails(err error, kind errs.Kind, says string) {
	w.t.Helper()
	if err = errs.FromStatus(err); !errs.Is(err, kind) || !strings.Contains(err.Error(), says) {
		w.t.Errorf("got %v (%v), want %q (%v)", err, errs.KindOf(err), says, kind)
	}
}

func (w *world) refuses(request *ssopb.FinishLoginRequest, kind errs.Kind, says string) {
	w.t.Helper()
	_, err := w.finish(request)
	w.fails(err, kind, says)
}
