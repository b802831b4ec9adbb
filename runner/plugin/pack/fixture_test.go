package pack

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"waypoint/internal/ids"
	dockerengine "waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// envLifecycle names a folder with the programs "lifecycle" and "launcher" of a release of
// github.com/buildpacks/lifecycle. Without it, the tests use the stand-in in testdata.
const envLifecycle = "WAYPOINT_TEST_LIFECYCLE"

// The images that the tests make. No registry has them.
const (
	testBuilder   = "127.0.0.1:1/builder:1"
	oldBuilder    = "127.0.0.1:1/builder:old"
	testRunImage  = "127.0.0.1:1/run:1"
	testBuildpack = "127.0.0.1:1/buildpack:1"
)

func TestMain(m *testing.M) { os.Exit(dockerd.Main(m.Run)) }

// siteBuild is bin/build of the buildpack that recognizes site.txt. It counts builds in a cached layer, and leaves out a layer
// that the previous image has.
const siteBuild = `cd "$CNB_LAYERS_DIR"
mkdir -p count && echo >>count/builds && printf '[types]\ncache = true\n' >count.toml
[ -e tool.toml ] || { mkdir -p tool && echo tool >tool/file; }
printf '[types]\nlaunch = true\n[metadata]\nversion = 1\n' >tool.toml
cat >launch.toml <<EOF
[[processes]]
type = "web"
command = ["cat", "site.txt", "$PWD/tool/file"]
[[processes]]
type = "worker"
command = ["echo", "working"]
EOF
echo "build $(wc -l <count/builds) as $(id -u):$(id -g) with $GREETING"
cd /workspace && . ./site.txt`

// buildpackFiles returns the files of a buildpack in a folder.
func buildpackFiles(folder, id, version, detect, build string) map[string]string {
	return map[string]string{
		folder + "/buildpack.toml": fmt.Sprintf("api = \"0.10\"\n[buildpack]\nid = %q\nversion = %q\n", id, version),
		folder + "/bin/detect":     "#!/bin/sh\n" + detect + "\n",
		folder + "/bin/build":      fmt.Sprintf("#!/bin/sh\necho 'runs %s@%s'\n%s\n", id, version, build),
	}
}

func writeFiles(t testing.TB, dir string, mode os.FileMode, sets ...map[string]string) {
	t.Helper()
	for _, files := range sets {
		for name, text := range files {
			must.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
			must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), mode))
		}
	}
}

// needImages makes the images, unless the engine has them.
func needImages(t *testing.T) {
	t.Helper()
	dockerd.Need(t)
	if dockerd.Docker(t, "images", "--quiet", oldBuilder) != "" {
		return
	}
	dir := t.TempDir()
	script := `go build -ldflags=-s -o "$1/lifecycle" ./testdata/lifecycle && ln -s lifecycle "$1/launcher"`
	if os.Getenv(envLifecycle) != "" {
		script = `cp "$` + envLifecycle + `"/lifecycle "$` + envLifecycle + `"/launcher "$1"`
	}
	cmd := exec.Command("sh", "-c", `mkdir "$1" && ln -s lifecycle "$1/creator" && `+script, "sh", filepath.Join(dir, "lifecycle"))
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	metadata := func(apis string) string {
		return strconv.Quote(`{"buildpacks": [{"id": "test/site", "version": "1.9.0"}, {"id": "test/site", "version": "1.10.0"}], ` +
			`"stack": {"runImage": {"image": "127.0.0.1:2/gone:1", "mirrors": ["` + testRunImage + `"]}}, ` +
			`"lifecycle": {"apis": {"platform": {"supported": [` + apis + `]}}}}`)
	}
	writeFiles(t, dir, 0o755,
		buildpackFiles("own/test_site/1.9.0", "test/site", "1.9.0", "", ""),
		buildpackFiles("own/test_site/1.10.0", "test/site", "1.10.0", "[ -e site.txt ] || exit 100", siteBuild),
		buildpackFiles("packaged/test_packaged/3.0.0", "test/packaged", "3.0.0", "", ""),
		map[string]string{"order.toml": "[[order]]\n[[order.group]]\nid = \"test/site\"\nversion = \"1.10.0\"\n", "Dockerfile": `
FROM busybox AS run
ENV BASE=run
USER 1002:1000
FROM scratch AS buildpack
COPY packaged /cnb/buildpacks
LABEL io.buildpacks.buildpackage.metadata='{"id": "test/packaged", "version": "3.0.0"}'
FROM scratch AS lifecycle
COPY lifecycle /cnb/lifecycle
FROM busybox AS old
COPY own /cnb/buildpacks
COPY order.toml /cnb/
COPY passwd /etc/passwd
ENV CNB_USER_ID=1001 CNB_GROUP_ID=1000
LABEL io.buildpacks.buildpack.order='[{"group": [{"id": "test/site"}]}]'
LABEL io.buildpacks.builder.metadata=` + metadata(`"0.10", "0.11"`) + `
FROM old AS builder
COPY lifecycle /cnb/lifecycle
LABEL io.buildpacks.builder.metadata=` + metadata(`"0.11", "0.12", "0.99"`),
			"passwd": "cnb:x:1001:1000::/tmp:/bin/sh\n"})
	t.Setenv("DOCKER_BUILDKIT", "1")
	for _, i := range [][2]string{{"run", testRunImage}, {"buildpack", testBuildpack}, {"lifecycle", bridgeLifecycle}, {"builder", testBuilder}, {"old", oldBuilder}} {
		dockerd.Docker(t, "build", "--quiet", "--target="+i[0], "--tag="+i[1], dir)
	}
}

// body is a fake body of the project file.
type body Body

func (b body) Decode(target any, _ map[string]map[string]string) error {
	*target.(*Body) = Body(b)
	return nil
}

// fixture is an app, and a server for the index of the buildpack registry and for downloads.
type fixture struct {
	*testing.T
	app    plugin.App
	served string // folder of the server
	url    string
	output bytes.Buffer // of the last build
}

func newFixture(t *testing.T, files ...map[string]string) *fixture {
	t.Helper()
	needImages(t)
	f := &fixture{T: t, app: plugin.App{Project: "shop" + ids.New(), Name: "web", Workspace: "default", Dir: t.TempDir()}, served: t.TempDir()}
	writeFiles(t, f.app.Dir, 0o600, files...)
	server := httptest.NewServer(http.FileServer(http.Dir(f.served)))
	t.Cleanup(server.Close)
	f.url = server.URL
	return f
}

func (f *fixture) try(ctx context.Context, b body, also ...io.Writer) (*plugin.Artifact, error) {
	if b.Builder == "" {
		b.Builder = testBuilder
	}
	f.output.Reset()
	request := &plugin.BuildRequest{App: f.app, Body: b, Output: io.MultiWriter(append(also, &f.output)...)}
	return Builder{Engine: dockerengine.Images{}, Index: f.url}.Build(ctx, request)
}

// build builds the app, checks that the output has some texts, and returns the image's name.
func (f *fixture) build(b body, output ...string) string {
	f.Helper()
	artifact, err := f.try(f.Context(), b)
	if err != nil {
		f.Fatalf("%v\n%s", err, &f.output)
	}
	for _, want := range output {
		if !strings.Contains(f.output.String(), want) {
			f.Errorf("the output lacks %q:\n%s", want, &f.output)
		}
	}
	return artifact.Image.Name
}

// left returns the containers and the number of volumes that the app's builds have left.
func (f *fixture) left() (containers string, volumes int) {
	f.Helper()
	filter := "--filter=label=" + Label + "=" + f.app.Project + "/web/default"
	return dockerd.Docker(f, "ps", "--all", "--quiet", filter), len(strings.Fields(dockerd.Docker(f, "volume", "ls", "--quiet", filter)))
}
