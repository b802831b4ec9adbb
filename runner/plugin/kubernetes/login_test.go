package kubernetes

import (
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"waypoint/errs"
	"waypoint/test/must"
)

// authority returns the certificate of a server as a kubeconfig has it.
func authority(server *httptest.Server) string {
	return base64.StdEncoding.EncodeToString(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
}

// idToken returns a JWT without a valid signature, which only an API server would check.
func idToken(subject string, lifetime time.Duration) string {
	claims := fmt.Appendf(nil, `{"sub": %q, "exp": %d}`, subject, time.Now().Add(lifetime).Unix())
	return "e30." + base64.RawURLEncoding.EncodeToString(claims) + ".c2ln"
}

// standInIssuer serves OpenID Connect Discovery, and exchanges the refresh token "first" for an ID token.
func standInIssuer(t *testing.T, token string) *httptest.Server {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /.well-known/openid-configuration", func(w http.ResponseWriter, r *http.Request) {
		answer(w, object{"token_endpoint": "https://" + r.Host + "/token"})
	})
	mux.HandleFunc("POST /token", func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("grant_type") != "refresh_token" || r.FormValue("refresh_token") != "first" {
			http.Error(w, "invalid_grant", http.StatusBadRequest)
			return
		}
		answer(w, object{"access_token": "unused", "token_type": "Bearer", "id_token": token, "refresh_token": "second"})
	})
	server := httptest.NewTLSServer(mux)
	t.Cleanup(server.Close)
	return server
}

func TestOIDCLoginWithAStandInIssuer(t *testing.T) {
	c := useCluster(t)
	renewed, other := idToken("ann", time.Hour), idToken("bob", time.Hour)
	issuer := standInIssuer(t, renewed)
	req, _ := request(t, 1, "")
	logIn := func(stored, sent string) (kubeconfig string) {
		t.Helper()
		path := c.use(t, "test", object{"auth-provider": object{"name": "oidc", "config": object{
			"idp-issuer-url": issuer.URL, "idp-certificate-authority-data": authority(issuer), "client-id": "kubernetes",
			"id-token": stored, "refresh-token": "first",
		}}})
		_, err := Platform{}.Plan(t.Context(), req)
		must.NoError(t, err)
		if _, login := c.seen(); login != "Bearer "+sent {
			t.Errorf("logged in with %q, want %q", login, sent)
		}
		text, err := os.ReadFile(path)
		must.NoError(t, err)
		return string(text)
	}
	if text := logIn(idToken("ann", -time.Hour), renewed); !strings.Contains(text, renewed) || !strings.Contains(text, "refresh-token: second") {
		t.Errorf("the kubeconfig lacks the new tokens:\n%s", text)
	}
	logIn(other, other) // in the same process, as in a runner

	c.use(t, "test", object{"auth-provider": object{"name": "gcp"}})
	if _, err := (Platform{}).Plan(t.Context(), req); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), "gke-gcloud-auth-plugin") {
		t.Errorf("with a provider that Kubernetes has removed: error is %v", err)
	}
}
