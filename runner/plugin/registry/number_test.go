package registry

import (
	"io"
	"log"
	"net/http/httptest"
	"testing"

	"github.com/google/go-containerregistry/pkg/crane"
	fake "github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"waypoint/test/must"
)

func TestTheVersionBehindLatestComesFromATagOrItsOwnLabel(t *testing.T) {
	server := httptest.NewServer(fake.New(fake.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(server.Close)
	for name, c := range map[string]struct {
		labels map[string]string
		tags   []string
		want   string
	}{
		"tagged":    {map[string]string{versionLabel: "9.9"}, []string{"2", "2.3", "v2.3.4", "2.3.4-alpine", "20270105"}, "2.3.4"},
		"labeled":   {map[string]string{versionLabel: "v1.9.0-ls7"}, nil, "1.9.0"},
		"inherited": {map[string]string{versionLabel: "24.04", nameLabel: "ubuntu"}, nil, ""},
		"branch":    {map[string]string{versionLabel: "main"}, nil, ""},
	} {
		image, err := mutate.Config(empty.Image, v1.Config{Labels: c.labels})
		must.NoError(t, err)
		repository := server.Listener.Addr().String() + "/" + name
		for _, tag := range append(c.tags, "latest") {
			must.NoError(t, crane.Push(image, repository+":"+tag))
		}

		if got := new(Lookup).Latest(t.Context(), Query{Image: repository + ":1.0"}); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
