package sso_test

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"waypoint/api/ssopb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/test/must"
)

func TestClientSecretIsSealedAndNeverShown(t *testing.T) {
	w := newWorld(t)
	w.settings.ClientSecret = "hunter2"
	must.NoError(t, w.set(false))
	request, _ := w.ann()
	_, refusal := w.finish(request) // mockoidc repeats the wrong secret
	w.fails(refusal, errs.Conflict, "invalid_client")
	got, err := w.admin.GetSettings(t.Context(), &ssopb.GetSettingsRequest{})
	must.NoError(t, err)
	if shown := fmt.Sprint(got, refusal, w.log.String(), w.audit.String()); !got.GetHasClientSecret() || !strings.Contains(shown, "Invalid client secret") || strings.Contains(shown, "hunter2") {
		t.Errorf("answers and logs have:\n%s", shown)
	}
	if sealed := w.Store.Read().Secret(state.SSOSecret); len(sealed) == 0 || bytes.Contains(sealed, []byte("hunter2")) {
		t.Errorf("the state has %q", sealed)
	}
}

func TestClientSecretIsKeptOnlyForItsProvider(t *testing.T) {
	w := newWorld(t)
	w.settings.ClientSecret = ""
	must.NoError(t, w.set(true))
	request, _ := w.ann()
	_, err := w.finish(request)
	must.NoError(t, err)
	w.settings.Issuer += "/other"
	w.fails(w.set(true), errs.Invalid, "another issuer")
	w.fails(w.set(false), errs.Invalid, "404")

	_, err = w.admin.SetSettings(t.Context(), &ssopb.SetSettingsRequest{Off: true})
	must.NoError(t, err)
	if provider, err := w.first.GetProvider(t.Context(), &ssopb.GetProviderRequest{}); err != nil || provider.GetName() != "" {
		t.Errorf("the provider is %v: %v", provider, err)
	}
	_, err = w.start(ssopb.Flow_FLOW_WEB)
	w.fails(err, errs.NotFound, "no single sign-on")
}

func TestLoginURLHasPKCEAndOnlyScopesThatTheProviderKnows(t *testing.T) {
	w := newWorld(t)
	asks := func(flow ssopb.Flow, scope, redirect string) {
		t.Helper()
		started, err := w.start(flow)
		must.NoError(t, err)
		page, err := url.Parse(started.GetUrl())
		must.NoError(t, err)
		if q := page.Query(); q.Get("scope") != scope || q.Get("redirect_uri") != redirect || q.Get("code_challenge_method") != "S256" {
			t.Errorf("the browser goes to %s", page)
		}
	}
	asks(ssopb.Flow_FLOW_LOOPBACK, "openid email profile groups", "http://localhost:9707/login/callback")

	// A provider without the scope, and with a certificate authority of its own.
	private := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"issuer":%q,"authorization_endpoint":%[1]q,"token_endpoint":%[1]q}`, "https://"+r.Host)
	}))
	private.Config.ErrorLog = log.New(io.Discard, "", 0)
	private.StartTLS()
	t.Cleanup(private.Close)
	w.settings.Issuer = private.URL
	w.fails(w.set(false), errs.Invalid, "certificate")
	w.settings.IssuerCa = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: private.Certificate().Raw}))
	must.NoError(t, w.set(false))
	asks(ssopb.Flow_FLOW_WEB, "openid email profile", "https://ui.example/login/callback")
}
