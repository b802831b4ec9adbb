package engine

import (
	"crypto/x509"
	"errors"
	"net/http"
	"strings"
	"testing"
)

// The texts are those of Go's HTTP client, which engines pass on. They take registries at loopback addresses for insecure.
func TestPullSaysHowToTrustARegistry(t *testing.T) {
	for text, want := range map[string]string{
		http.ErrSchemeMismatch.Error():       `add "registry.test:5000" to insecure-registries`,
		x509.UnknownAuthorityError{}.Error(): "/etc/docker/certs.d/registry.test:5000/ca.crt",
		"manifest unknown":                   "",
	} {
		if got := pullRemedy("registry.test:5000/web:1", errors.New(text)); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: %q", text, got)
		}
	}
}
