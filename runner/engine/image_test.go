package engine

import (
	"crypto/x509"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"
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

func TestTaskWithoutItsImageHasARemedy(t *testing.T) {
	for failure, end := range map[string]string{
		"No such image: nginx:1":            "daemon.json",
		"toomanyrequests: slow down":        "daemon.json",
		"No such image: 127.0.0.1:9705/web": "says why",
		"invalid mount config":              "mount config",
	} {
		if got := DescribeTaskEnd(&swarm.Task{Status: swarm.TaskStatus{Err: failure}}); !strings.HasSuffix(got, end) {
			t.Errorf("%s: %s", failure, got)
		}
	}
}
