package registry

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"waypoint/errs"
	"waypoint/internal/outbound"
	"waypoint/test/must"
)

// The stand-in for GitLab has its token service beside the registry, at /jwt/auth. That for MinIO, like S3, takes
// only URLs that are signed for its host, and no second login.
func TestTokenServiceAndStorageAtPrivateAddresses(t *testing.T) {
	noLogins(t)
	handler, start := newHandler(), (*httptest.Server).Start
	gitlab := serve(t, "127.0.0.1", start, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if u, p, _ := r.BasicAuth(); u != user || p != password {
			http.Error(w, `{"errors":[{"code":"UNAUTHORIZED","message":"HTTP Basic: Access denied"}]}`, http.StatusUnauthorized)
			return
		}
		fmt.Fprint(w, `{"token":"granted"}`)
	}))
	var stored atomic.Int64
	minio := serve(t, "127.0.0.3", start, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("X-Amz-Signature") != r.Host || r.Header.Get("Authorization") != "" {
			http.Error(w, "<Error><Code>SignatureDoesNotMatch</Code></Error>", http.StatusForbidden)
			return
		}
		stored.Add(1)
		handler.ServeHTTP(w, r)
	}))
	host := serve(t, "127.0.0.1", start, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Authorization") != "Bearer granted":
			w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+gitlab+`/jwt/auth",service="container_registry"`)
			w.WriteHeader(http.StatusUnauthorized)
		case strings.Contains(r.URL.Path, "/blobs/sha256:"):
			http.Redirect(w, r, "http://"+minio+r.URL.Path+"?X-Amz-Signature="+minio, http.StatusTemporaryRedirect)
		default:
			handler.ServeHTTP(w, r)
		}
	}))
	e := engine{"web:1": newImage(t)}
	_, err := push(t, e, built(), PushBody{Image: host + "/shop/web", Username: user, Password: password})
	must.NoError(t, err)
	found, err := Push{}.fetch(t.Context(), pull(t, PullBody{Image: host + "/shop/web", Username: user, Password: password}))
	must.NoError(t, err)
	must.NoError(t, validate.Image(found.(v1.Image)))
	if stored.Load() == 0 {
		t.Error("the storage was not used")
	}
	_, err = push(t, e, built(), PushBody{Image: host + "/shop/web", Username: user, Password: "wrong"})
	if err == nil || !strings.Contains(err.Error(), "http://"+gitlab+"/jwt/auth: UNAUTHORIZED: HTTP Basic: Access denied") {
		t.Errorf("with a wrong password: %v", err)
	}
}

// No connection is made: a function answers for all hosts.
func TestWhereARegistryMayLead(t *testing.T) {
	for _, c := range []struct {
		registry, target string
		followed         bool
	}{
		{"10.0.0.5:5050", "10.0.0.5", true},
		{"10.0.0.5:5050", "192.168.1.7:9000", true},
		{"100.64.0.5", "[fd12::7]:9000", true},
		{"localhost:5000", "127.0.0.3:9000", true},
		{"203.0.113.5", "203.0.113.7", true},
		{"203.0.113.5", "10.0.0.7:9000", false},
		{"10.0.0.5:5050", "127.0.0.1:2375", false},
		{"10.0.0.5:5050", "169.254.169.254", false},
		{"10.0.0.5:5050", "[::ffff:169.254.169.254]", false},
		{"10.0.0.5:5050", "[fd00:ec2::254]", false},
	} {
		for _, header := range []string{"Www-Authenticate", "Location"} {
			var reached atomic.Bool
			network := roundTripper(func(r *http.Request) (*http.Response, error) {
				w := httptest.NewRecorder()
				switch {
				case r.URL.Host != c.registry:
					reached.Store(r.URL.Host == c.target)
					w.WriteHeader(http.StatusTeapot)
				case header == "Www-Authenticate":
					w.Header().Set(header, `Bearer service="registry", realm="https://`+c.target+`/token"`)
					w.WriteHeader(http.StatusUnauthorized)
				case r.URL.Path != "/v2/":
					http.Redirect(w, r, "https://"+c.target+"/object", http.StatusTemporaryRedirect)
				}
				resp := w.Result()
				resp.Request = r
				return resp, nil
			})
			ref, err := name.ParseReference(c.registry + "/web")
			must.NoError(t, err)
			_, err = remote.Get(ref, remote.WithTransport(&privateHosts{registry: c.registry, next: network}))
			err = explain(t.Context(), "find image", ref, err)
			if reached.Load() != c.followed || strings.Contains(err.Error(), "only a registry on a private network") == c.followed {
				t.Errorf("%s to %s by %s: followed: %t: %v", c.registry, c.target, header, reached.Load(), err)
			}
		}
	}
}

// No connection is made here either.
func TestLinkLocalAndMetadataAddressesAreRefused(t *testing.T) {
	var sent []string
	record := roundTripper(func(r *http.Request) (*http.Response, error) {
		sent = append(sent, r.URL.Host)
		return nil, io.EOF
	})
	for _, registry := range []string{"169.254.1.2:5000", "169.254.169.254"} {
		g := &guard{registry: registry, check: checkAddr, chosen: record, other: record}
		for _, host := range []string{
			"169.254.1.2:5000", "10.0.0.7", "169.254.169.254", "169.254.170.2", "[::ffff:169.254.0.23]", "[fe80::1%25eth0]", "[fd00:ec2::254]", "100.100.100.200",
		} {
			_, _ = g.RoundTrip(httptest.NewRequest(http.MethodGet, "http://"+host+"/", nil))
		}
	}
	if want := []string{"169.254.1.2:5000", "10.0.0.7", "10.0.0.7"}; !slices.Equal(sent, want) {
		t.Errorf("sent to %v, want %v", sent, want)
	}
}

// Here the test's own server stands for a refused address.
func TestNamesAreCheckedByTheirAddresses(t *testing.T) {
	var requests atomic.Int64
	host := serve(t, "127.0.0.1", (*httptest.Server).Start, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	named := strings.Replace(host, "127.0.0.1", "localhost", 1)
	onlyChosen := func(_ netip.Addr, chosen bool) error {
		if chosen {
			return nil
		}
		return outbound.ErrMetadata
	}
	for registry, refused := range map[string]bool{"registry.example.com": true, named: false} {
		resp, err := (&http.Client{Transport: newGuard(registry, false, onlyChosen)}).Get("http://" + named)
		if err == nil {
			resp.Body.Close()
		} else if kind, _ := diagnose(err, registry); kind != errs.Invalid {
			t.Errorf("%v is of the kind %v", err, kind)
		}
		if errors.Is(err, outbound.ErrMetadata) != refused {
			t.Errorf("from %s: %v", registry, err)
		}
	}
	if n := requests.Load(); n != 1 {
		t.Errorf("%d requests arrived, want that for the registry itself", n)
	}
}
