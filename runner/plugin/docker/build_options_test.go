package docker

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/dockerfile"
	"waypoint/runner/plugin/registry"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestBuildWithAgentNetworkHostsAndCache(t *testing.T) {
	b := newFixture(t)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must.NoError(t, err)
	encoded, err := x509.MarshalECPrivateKey(key)
	must.NoError(t, err)
	path := filepath.Join(t.TempDir(), "key")
	must.NoError(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: encoded}), 0o600))
	repository, _ := newRegistry(b)
	const recipe = `FROM busybox
RUN --mount=type=ssh,id=git test -S $SSH_AUTH_SOCK && grep "10.0.0.5.db" /etc/hosts && test ! -e /sys/class/net/eth0 && cat /proc/sys/kernel/random/uuid >/made
`
	options := func(body *dockerfile.Body) {
		body.SSH, body.Network, body.ExtraHosts = []string{"git=" + path}, "none", []string{"db=10.0.0.5", "v6:[fd00::1]"}
		body.CacheFrom, body.CacheTo = []string{"type=registry,ref=" + repository}, []string{"type=inline"}
	}
	first := b.build(recipe, options)
	want := dockerd.Docker(t, "run", "--rm", "--network=none", first.Image.Name, "cat", "/made")
	_, err = registry.Push{Engine: engine.Images{}}.Push(t.Context(), &plugin.PushRequest{
		Artifact: first, Entrypoint: func(string, string) (string, error) { return path, nil }, Output: &b.output,
		Body: body[registry.PushBody](func(p *registry.PushBody) { p.Image = repository }),
	})
	must.NoError(t, err)
	dockerd.Docker(t, "rmi", first.Image.Name)
	dockerd.Docker(t, "builder", "prune", "--all", "--force")
	if got := dockerd.Docker(t, "run", "--rm", "--network=none", b.build(recipe, options).Image.Name, "cat", "/made"); got != want {
		t.Errorf("the step has run again:\n%s", b.output.String())
	}
}
