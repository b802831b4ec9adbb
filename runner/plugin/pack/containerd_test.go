package pack

import (
	"io"
	"log"
	"net/http/httptest"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"

	"waypoint/test/dockerd"
)

func TestBuildsWithContainerdsImageStore(t *testing.T) {
	f := newFixture(t, map[string]string{"site.txt": ""})
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	builder, run := server.Listener.Addr().String()+"/builder:1", server.Listener.Addr().String()+"/run:1"
	for _, name := range []string{builder, run} {
		dockerd.Docker(t, "tag", testRunImage, name)
		dockerd.Docker(t, "push", name)
		dockerd.Docker(t, "rmi", name)
	}
	dockerd.Recompress(t, run)
	dockerd.Docker(t, "tag", testBuilder, builder) // built here, under a name that the registry has too
	defer dockerd.Docker(t, "rmi", builder)
	dockerd.NeedContainerdStore(t, run)

	built := f.build(body{Builder: builder, RunImage: run}, "use the engine's copy of "+builder, "pull "+run)
	if got := dockerd.Docker(t, "run", "--rm", "--entrypoint=sh", built, "-c", "echo $(id -u) $BASE *"); got != "1002 run site.txt" {
		t.Errorf("the image has %q", got)
	}
}
