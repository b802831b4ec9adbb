package docker

import (
	"bytes"
	"io"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
	"waypoint/runner/plugin/registry"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// publishRecompressed pushes an image whose first layer the engine has in another compression, from "busybox".
func publishRecompressed(b *fixture, tag, recipe string) *plugin.Artifact {
	b.Helper()
	built := b.another().build(recipe, nil)
	_, err := registry.Push{Engine: engine.Images{}}.Push(b.Context(), &plugin.PushRequest{
		Artifact: built, Output: io.Discard, Body: body[registry.PushBody](func(p *registry.PushBody) { p.Image = tag }),
	})
	must.NoError(b, err)
	dockerd.Docker(b, "rmi", built.Image.Name)
	dockerd.Recompress(b, tag)
	return reference(b, tag)
}

func TestImageWithALayerInAnotherCompressionRuns(t *testing.T) {
	b := newFixture(t)
	repository, _ := newRegistry(b)
	full := publishRecompressed(b, repository+":full", forever+"ENV VERSION=1\nEXPOSE 8080\nSTOPSIGNAL SIGINT\nVOLUME /data\n")
	bare := publishRecompressed(b, repository+":bare", "FROM busybox\nCMD []\n")
	dockerd.NeedContainerdStore(t, full.Image.Name, bare.Image.Name)
	volumes := dockerd.Docker(t, "volume", "ls", "--quiet")

	found, _, err := b.engine().Images.Refresh(t.Context(), full, &b.output)
	must.NoError(t, err)
	if c := found.Config; c == nil || len(c.Cmd) == 0 || len(c.ExposedPorts) != 1 || c.StopSignal != "SIGINT" {
		t.Fatalf("its configuration is %+v", c)
	}
	if left := dockerd.Docker(t, "ps", "--all", "--quiet", "--filter=ancestor="+found.ID); left != "" || dockerd.Docker(t, "volume", "ls", "--quiet") != volumes {
		t.Errorf("volumes or containers are left: %s", left)
	}
	d, _ := b.deploy(b.request(full, nil))
	b.checkVersion(d, "1")
	req := b.request(bare, nil)
	b.deployment(req)
	if _, err := (Platform{}).Deploy(t.Context(), req); err == nil || !strings.Contains(err.Error(), "neither ENTRYPOINT nor CMD") {
		t.Errorf("without a command: %v", err)
	}
	if !found.Incomplete {
		return // this release of Docker downloads all layers
	}
	if _, err := (engine.Images{}).Save(t.Context(), full.Image.Name); err == nil || !strings.Contains(err.Error(), "another compression") {
		t.Errorf("saving it: %v", err)
	}
}

func TestImageThatCannotBeUnpackedIsNotLoaded(t *testing.T) {
	b := newFixture(t)
	dockerd.NeedContainerdStore(t)
	base, err := image.Scratch("linux", runtime.GOARCH)
	must.NoError(t, err)
	broken, err := image.Append(base, static.NewLayer([]byte("no archive"), types.DockerUncompressedLayer), "test", nil)
	must.NoError(t, err)
	tag, err := name.NewTag(image.Repository(b.app) + ":broken")
	must.NoError(t, err)
	var archive bytes.Buffer
	must.NoError(t, tarball.Write(tag, broken, &archive))
	if err := (engine.Images{}).Load(t.Context(), &archive); err == nil || !strings.Contains(err.Error(), "Error unpacking image") {
		t.Errorf("error is %v", err)
	}
}
