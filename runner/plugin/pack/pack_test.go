package pack

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/runner/plugin/image"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestBuildsShareTheirCache(t *testing.T) {
	const site = "grep -E '^(CapBnd|NoNewPrivs)' /proc/self/status | xargs echo"
	f := newFixture(t, map[string]string{"site.txt": site + "\n", "debug.log": "", ".git/config": "", "lib/a": "", ".gitignore": "lib"})
	b := body{StaticEnvironment: map[string]string{"GREETING": "hello"}, Ignore: []string{"*.log"}}
	must.NoError(t, os.Chmod(filepath.Join(f.app.Dir, "lib"), 0o777))
	must.NoError(t, os.Chmod(filepath.Join(f.app.Dir, "lib/a"), 0o666))
	first := f.build(b, "build 1 as 1001:1000 with hello", ".gitignore lists: lib/;", "CapBnd: 0000000000000000 NoNewPrivs: 1", "build with "+testBuilder+" on "+testRunImage)
	if strings.Contains(f.output.String(), "Reusing layers from image") || strings.Contains(f.output.String(), "experimental") {
		t.Errorf("the first build has a previous image, or a warning:\n%s", &f.output)
	}
	got := dockerd.Docker(t, "run", "--rm", "--entrypoint=sh", first, "-c", `echo $(id -u) $BASE $GREETING $(find . -type f | sort)`)
	if want := "1002 run ./.gitignore ./lib/a ./site.txt"; got != want {
		t.Errorf("the image has %q, not %q", got, want)
	}
	got = dockerd.Docker(t, "run", "--rm", "--entrypoint=sh", first, "-c", `touch new lib/new && echo >>lib/a && stat -c %a site.txt`)
	if got != "644" {
		t.Errorf("a file that only its owner could use has the mode %s", got)
	}

	second := f.build(b, "build 2 as", "Reusing layers from image")
	if got := dockerd.Docker(t, "run", "--rm", second); got != site+"\ntool" {
		t.Errorf("the image starts something that says %q", got)
	}
	b.ProcessType = "worker"
	if got := dockerd.Docker(t, "run", "--rm", f.build(b, "build 3 as")); got != "working" {
		t.Errorf("the worker says %q", got)
	}

	b.NoCache = true
	f.build(b, "build 1 as", "removed 1 old images")
	if left := dockerd.Docker(t, "images", "--format={{.Repository}}:{{.Tag}}", image.Repository(f.app)); strings.Contains(left, first) || !strings.Contains(left, second) {
		t.Errorf("of %s and %s are left:\n%s", first, second, left)
	}
	if containers, volumes := f.left(); containers != "" || volumes != 2 {
		t.Errorf("%d volumes and these containers are left: %s", volumes, containers)
	}
}

func TestBuildpacksOfAllKinds(t *testing.T) {
	f := newFixture(t, buildpackFiles("own", "test/folder", "1.0.0", "", ""), map[string]string{"site.txt": "", descriptorFile: `
[_]
schema-version = "0.2"
[[io.buildpacks.pre.group]]
uri = "own"
[[io.buildpacks.post.group]]
id = "test/inline"
script = { api = "0.10", inline = "echo runs test/inline@$GREETING" }
[[io.buildpacks.build.env]]
name = "GREETING"
value = "hi"
`})
	ran := func(want string) {
		t.Helper()
		if got := strings.Join(regexp.MustCompile(`(?m)\btest/\w+@\S+$`).FindAllString(f.output.String(), -1), " "); got != want {
			t.Errorf("%s ran, not %s:\n%s", got, want, &f.output)
		}
	}
	f.build(body{Builder: oldBuilder}, "replaces its lifecycle")
	ran("test/folder@1.0.0 test/site@1.10.0 test/inline@hi")

	writeFiles(t, f.served, 0o600, buildpackFiles("files", "test/archive", "2.0.0", "", ""),
		map[string]string{"pa/ck/test_packaged": `{"version": "3.0.0", "addr": "` + testBuildpack + `"}`})
	must.NoError(t, exec.Command("tar", "-czf", filepath.Join(f.served, "b.tgz"), "-C", filepath.Join(f.served, "files"), ".").Run())
	f.build(body{Buildpacks: []string{f.url + "/b.tgz", "test/packaged", "test/site@1.9.0"}}, "the image has no process to start")
	ran("test/archive@2.0.0 test/packaged@3.0.0 test/site@1.9.0")
}

// trigger calls a function when the output has a word.
type trigger struct {
	word string
	call func()
}

func (w trigger) Write(p []byte) (int, error) {
	if strings.Contains(string(p), w.word) {
		w.call()
	}
	return len(p), nil
}

func TestFailedBuildsLeaveOnlyTheCache(t *testing.T) {
	f := newFixture(t)
	if _, err := f.try(t.Context(), body{}); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), "no buildpack recognizes the app") {
		t.Errorf("without sources: %v", err)
	}
	writeFiles(t, f.app.Dir, 0o600, map[string]string{"site.txt": "echo syntax error >&2; exit 3"})
	if _, err := f.try(t.Context(), body{}); err == nil || !strings.Contains(err.Error(), "a buildpack failed") || !strings.Contains(f.output.String(), "syntax error") {
		t.Errorf("with bad sources: %v\n%s", err, &f.output)
	}
	dockerd.Docker(t, "create", "--label="+Label+"="+image.BuildID(f.app), "busybox") // as a killed runner leaves it
	writeFiles(t, f.app.Dir, 0o600, map[string]string{"site.txt": "echo compiling; sleep 600"})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var mounts string
	_, err := f.try(ctx, body{}, trigger{"compiling", func() {
		containers, _ := f.left()
		mounts = dockerd.Docker(t, "inspect", "--format={{.HostConfig.NetworkMode}}{{range .Mounts}} {{.Type}}{{end}}", containers)
		cancel()
	}})
	if !errs.Is(err, errs.Canceled) || !regexp.MustCompile(`^(default|bridge)( volume)+$`).MatchString(mounts) {
		t.Errorf("canceled in a container with %q: %v", mounts, err)
	}
	if containers, volumes := f.left(); containers != "" || volumes != 1 {
		t.Errorf("%d volumes and these containers are left: %s", volumes, containers)
	}
}

func TestWhatCannotBeUsedIsNamed(t *testing.T) {
	f := newFixture(t, buildpackFiles("bad", "../x", "1", "", ""))
	secret := strings.Replace(f.url, "//", "//user:hidden@", 1) + "/b.tgz?key=hidden"
	for want, b := range map[string]body{
		"busybox is not a builder of buildpacks":          {Builder: "busybox"},
		"pull image 127.0.0.1:1/missing":                  {Builder: "127.0.0.1:1/missing"},
		"get the run image: pull image 127.0.0.1:1/other": {RunImage: "127.0.0.1:1/other"},
		"404 Not Found; builder " + testBuilder + " has":  {Buildpacks: []string{"test/sight"}},
		"has only test/site@1.10.0, test/site@1.9.0":      {Buildpacks: []string{"urn:cnb:builder:test/site@2"}},
		"image " + testRunImage + " is not a buildpack":   {Buildpacks: []string{testRunImage}},
		"image busybox is not a buildpack":                {Buildpacks: []string{"docker://busybox"}},
		"missing: no such file":                           {Buildpacks: []string{"./missing"}},
		"it has no buildpack.toml":                        {Buildpacks: []string{"file://bad/bin"}},
		`its ID "../x" or its version "1" is invalid`:     {Buildpacks: []string{"bad"}},
		"only once":            {Buildpacks: []string{fromBuilder, fromBuilder}},
		`/b.tgz": download it`: {Buildpacks: []string{secret}},
		`"../x" cannot be the name of a variable`: {StaticEnvironment: map[string]string{"../x": ""}},
	} {
		if _, err := f.try(t.Context(), b); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("want %q: %v", want, err)
		}
	}
}
