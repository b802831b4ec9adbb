package docker

import (
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	web "github.com/google/go-containerregistry/pkg/registry"
	imagetypes "github.com/moby/moby/api/types/image"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/registry"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// newRegistry starts a registry, and returns the name of a repository there.
func newRegistry(b *fixture) (repository string, stop func()) {
	server := httptest.NewServer(web.New(web.Logger(log.New(io.Discard, "", 0))))
	b.Cleanup(server.Close)
	return server.Listener.Addr().String() + "/shop/web", server.Close
}

// reference returns what "docker-ref" builds.
func reference(b *fixture, name string) *plugin.Artifact {
	b.Helper()
	made, err := registry.Ref{}.Build(b.Context(), &plugin.BuildRequest{Body: body[registry.RefBody](func(r *registry.RefBody) { r.Image = name })})
	must.NoError(b, err)
	return made
}

// publish pushes an image that somebody else has built, with the variable VERSION, and leaves nothing of it in the engine.
func publish(b *fixture, repository, version string) *plugin.Artifact {
	b.Helper()
	built := b.another().build(forever+"ENV VERSION="+version+"\n", nil)
	pushed, err := registry.Push{Engine: engine.Images{}}.Push(b.Context(), &plugin.PushRequest{
		Artifact: built, Output: io.Discard, Body: body[registry.PushBody](func(p *registry.PushBody) { p.Image = repository }),
	})
	must.NoError(b, err)
	dockerd.Docker(b, "rmi", built.Image.Name)
	return pushed
}

// another returns the fixture of another project.
func (b *fixture) another() *fixture {
	other := &fixture{T: b.T, app: b.app}
	other.app.Project += "-other"
	return other
}

// checkVersion checks VERSION in all containers of a deployment.
func (b *fixture) checkVersion(d plugin.Deployment, want string) {
	b.Helper()
	list := b.containers(d.ID)
	for _, c := range list {
		if got := dockerd.Docker(b, "exec", c.ID, "sh", "-c", "echo $VERSION"); got != want {
			b.Errorf("v%d runs version %q, not %q:\n%s", d.Sequence, got, want, b.output.String())
		}
	}
	if len(list) == 0 {
		b.Errorf("v%d has no containers", d.Sequence)
	}
}

// checkSaid checks the output since the last call.
func (b *fixture) checkSaid(want string) {
	b.Helper()
	if !strings.Contains(b.output.String(), want) {
		b.Errorf("%q is missing in\n%s", want, b.output.String())
	}
	b.output.Reset()
}

// othersImages returns how many images of publish the engine has.
func (b *fixture) othersImages() int {
	b.Helper()
	return len(strings.Fields(dockerd.Docker(b, "images", "--quiet", "--filter=label=waypoint.build="+b.another().app.Project+"/web/default")))
}

func TestTagIsPulledForEachDeployment(t *testing.T) {
	b := newFixture(t)
	repository, stop := newRegistry(b)
	ref, dir := reference(b, repository), t.TempDir()
	exclusive := func(body *Body) { body.Binds = []string{dir + ":/data"} }
	publish(b, repository, "1")
	first, _ := b.deploy(b.request(ref, exclusive))
	for _, moved := range []bool{false, true} {
		if moved {
			publish(b, repository, "2")
		}
		if same, err := (Platform{}).Unchanged(t.Context(), &first, b.request(ref, exclusive)); err != nil || same == moved {
			t.Errorf("the tag has moved: %t, the app is unchanged: %t, %v", moved, same, err)
		}
	}
	must.NoError(t, Platform{}.Scale(t.Context(), &plugin.ScaleRequest{Deployment: first, Instances: 2, Output: &b.output}))
	b.checkVersion(first, "1")
	b.output.Reset()
	second, _ := b.deploy(b.request(ref, nil))
	b.checkVersion(second, "2")
	b.checkSaid("as its registry has it now")

	stop()
	third, _ := b.deploy(b.request(ref, nil))
	b.checkVersion(third, "2")
	b.checkSaid("use the engine's own " + repository + ":latest")
	if b.destroy(first); b.othersImages() != 1 {
		t.Errorf("%d images are left", b.othersImages())
	}
}

func TestPullKeepsAnImageThatWasBuiltHere(t *testing.T) {
	b := newFixture(t)
	dockerd.NeedContainerdStore(t)
	repository, _ := newRegistry(b)
	publish(b, repository, "1")
	built := b.build(forever+"ENV VERSION=local\n", nil).Image
	dockerd.Docker(t, "tag", built.Name, repository)
	dockerd.Docker(t, "rmi", built.Name)
	_, _, err := b.engine().Images.Refresh(t.Context(), reference(b, repository), &b.output)
	must.NoError(t, err)
	b.checkSaid("has lost its tag")
	dockerd.Docker(t, "rmi", built.Digest, repository) // fails if one is gone
}

func TestSilentRegistryIsGivenUp(t *testing.T) {
	b := newFixture(t)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	defer silent.Close()
	ref := reference(b, fmt.Sprint(silent.Addr(), "/web"))
	if _, err := b.engine().Images.Pull(t.Context(), ref.Image.Name, ref, 50*time.Millisecond, io.Discard); err == nil || !strings.Contains(err.Error(), "not answered within") {
		t.Errorf("error is %v", err)
	}
}

// imitateContainerd makes the engine list images as Docker 29 does (daemon/containerd/image_list.go of moby): RepoTags has all
// names, also those with a digest, and RepoDigests one of them.
func imitateContainerd(b *fixture) {
	isPlaceholder := func(name string) bool { return strings.HasPrefix(name, "<none>") }
	notATag := func(name string) bool { return isPlaceholder(name) || strings.Contains(name, "@") }
	imitate(b, "/images/json", func(list *[]imagetypes.Summary) {
		for i := range *list {
			found := &(*list)[i]
			tags := slices.DeleteFunc(found.RepoTags, notATag)
			digests := slices.DeleteFunc(found.RepoDigests, isPlaceholder)
			found.RepoTags, found.RepoDigests = append(tags, digests...), digests[:min(1, len(digests))]
		}
	})
}

// testServiceOfATag deploys "docker-ref" to a swarm whose registry has gone.
func testServiceOfATag(b *fixture) {
	repository, stop := newRegistry(b)
	ref := reference(b, repository)
	publish(b, repository, "1")
	dockerd.Docker(b, "pull", repository)
	publish(b, repository, "2")
	_, err := shareImage(b.Context(), b.engine(), b.request(ref, nil), &Body{})
	must.NoError(b, err)
	if b.checkSaid("as its registry has it now"); b.othersImages() != 1 {
		b.Errorf("the engine has %d images after the tag has moved", b.othersImages())
	}
	stop()
	d, _ := b.deploy(b.request(ref, nil))
	b.awaitRunning(d, 1)
	b.checkVersion(d, "2")
	b.checkSaid("use the engine's own")
}

// testLoginThatExpires lets a machine pull when the registry no longer accepts the login: here, it has gone.
func testLoginThatExpires(b *fixture) {
	repository, stop := newRegistry(b)
	pushed := publish(b, repository, "1")
	pushed.Image.Login = base64.StdEncoding.EncodeToString([]byte(`{"username":"AWS","password":"for 12 hours"}`))
	req := b.request(pushed, nil)
	req.Entrypoint.Binary = nil // which would be another reason for a copy
	shared, err := shareImage(b.Context(), b.engine(), req, &Body{})
	must.NoError(b, err)
	b.checkSaid("expires: the machines get the image from each other")
	stop()
	name, err := engine.ImageName(shared.Artifact)
	must.NoError(b, err)
	dockerd.Docker(b, "pull", name)
}
