package files

import (
	"archive/tar"
	"bytes"
	"context"
	"debug/elf"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
	"waypoint/test/must"
)

// body is a fake body of the project file.
type body Body

func (b body) Decode(target any, _ map[string]map[string]string) error {
	text, err := json.Marshal(b)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, target)
}

// app writes files, which end in "*" if they can be executed, and returns their app.
func app(t *testing.T, files map[string]string) plugin.App {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		path, mode := filepath.Join(dir, name), os.FileMode(0o600)
		if program, ok := strings.CutSuffix(path, "*"); ok {
			path, mode = program, 0o700
		}
		must.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must.NoError(t, os.WriteFile(path, []byte(content), mode))
	}
	return plugin.App{Project: "Shop", Name: "web", Workspace: "default", Dir: dir}
}

// build builds an image and reads its archive.
func build(t *testing.T, b Builder, a plugin.App, body body) (*plugin.Artifact, v1.Image) {
	t.Helper()
	made, err := b.Build(context.Background(), &plugin.BuildRequest{App: a, Body: body, Output: io.Discard})
	must.NoError(t, err)
	tag, err := name.NewTag(made.Image.Name)
	must.NoError(t, err)
	read, err := tarball.ImageFromPath(made.Values["archive"], &tag)
	must.NoError(t, err)
	must.NoError(t, validate.Image(read))
	return made, read
}

// list returns the entries of the last layer: mode, owner, name and content.
func list(t *testing.T, i v1.Image) []string {
	t.Helper()
	layers, err := i.Layers()
	must.NoError(t, err)
	content, err := layers[len(layers)-1].Uncompressed()
	must.NoError(t, err)
	defer content.Close()
	var entries []string
	for reader := tar.NewReader(content); ; {
		header, err := reader.Next()
		if errors.Is(err, io.EOF) {
			return entries
		}
		must.NoError(t, err)
		text, err := io.ReadAll(reader)
		must.NoError(t, err)
		entries = append(entries, fmt.Sprintf("%s %d %s %s%s", header.FileInfo().Mode(), header.Uid, header.Name, header.Linkname, text))
	}
}

func TestFolderBecomesAnImage(t *testing.T) {
	a := app(t, map[string]string{"out/run*": "#!run", "out/a/b.txt": "b", "out/.git/config": "secret", "other": "x"})
	must.NoError(t, os.Symlink("a/b.txt", filepath.Join(a.Dir, "out/link")))
	made, read := build(t, Builder{StateDir: t.TempDir()}, a, body{
		Path: "out", Command: []string{"./run", "-v"}, User: "65532", Env: map[string]string{"B": "2", "A": "1"},
	})
	want := []string{
		"drwxr-xr-x 0 app/ ", "dtrwxrwxrwx 0 tmp/ ", "drwxr-xr-x 0 app/a/ ", "-rw-r--r-- 0 app/a/b.txt b",
		"Lrwxrwxrwx 0 app/link a/b.txt", "-rwxr-xr-x 0 app/run #!run",
	}
	got := list(t, read)
	if !slices.Equal(got, want) {
		t.Errorf("files are %q", got)
	}
	config, err := read.ConfigFile()
	must.NoError(t, err)
	c := config.Config
	if !slices.Equal(c.Cmd, []string{"./run", "-v"}) || c.User != "65532" || c.WorkingDir != "/app" || !slices.Equal(c.Env, []string{"A=1", "B=2"}) {
		t.Errorf("configuration is %+v", c)
	}
	if config.OS != "linux" || config.Architecture != runtime.GOARCH || c.Labels[image.BuildLabel] != "Shop/web/default" {
		t.Errorf("configuration is %+v", config)
	}
	id, err := read.ConfigName()
	must.NoError(t, err)
	if i := made.Image; !strings.HasPrefix(i.Name, "waypoint/shop-web:") || i.Digest != id.String() || i.Pushed || !made.HostBound {
		t.Errorf("artifact is %+v, %+v", made, made.Image)
	}
	if made.Values["image"]+":"+made.Values["tag"] != made.Image.Name || !filepath.IsAbs(made.Values["archive"]) {
		t.Errorf("values are %v", made.Values)
	}
}

func TestSameFilesResultInTheSameImage(t *testing.T) {
	files := map[string]string{"out/run*": "#!run", "out/z": "z", "out/a": "a"}
	b := Builder{StateDir: t.TempDir()}
	first, _ := build(t, b, app(t, files), body{Path: "out", Command: []string{"./run"}})
	second, _ := build(t, b, app(t, files), body{Path: "out", Command: []string{"./run"}})
	if first.Image.Digest != second.Image.Digest || first.Image.Name == second.Image.Name {
		t.Errorf("images are %+v and %+v", first.Image, second.Image)
	}
}

func TestOldArchivesAreRemoved(t *testing.T) {
	b, a := Builder{StateDir: t.TempDir()}, app(t, map[string]string{"out/run*": "#!run"})
	var made []string
	for range keptArchives + 2 {
		artifact, _ := build(t, b, a, body{Path: "out", Command: []string{"./run"}})
		made = append(made, artifact.Values["archive"])
	}
	left, err := filepath.Glob(filepath.Join(b.StateDir, "*", "*"))
	must.NoError(t, err)
	if !slices.Equal(left, made[2:]) {
		t.Errorf("left are %q of %q", left, made)
	}
}

// A base keeps what the body does not set, and the owners of its directories. The second build
// takes its layers from the first one's archive.
func TestFilesAreAddedToABase(t *testing.T) {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	var downloads atomic.Int32 // of blobs
	handler := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && strings.HasPrefix(r.URL.Path, "/v2/nginx/blobs/") {
			downloads.Add(1)
		}
		handler.ServeHTTP(w, r)
	}))
	defer web.Close()
	base := strings.TrimPrefix(web.URL, "http://") + "/nginx:1"
	pushBase(t, base)
	b, a := Builder{StateDir: t.TempDir()}, app(t, map[string]string{"site/index.html": "hello"})
	for range 2 {
		downloads.Store(0)
		_, read := build(t, b, a, body{Path: "site", Base: base, Workdir: "/link/html", Env: map[string]string{"LANG": "C"}})
		if got := list(t, read); !slices.Equal(got, []string{"drwxrwx--- 33 link/html/ ", "-rw-r--r-- 0 link/html/index.html hello"}) {
			t.Errorf("files are %q", got)
		}
		config, err := read.ConfigFile()
		must.NoError(t, err)
		if c := config.Config; !slices.Equal(c.Entrypoint, []string{"/nginx"}) || !slices.Equal(c.Env, []string{"PATH=/bin", "LANG=C"}) || c.User != "33" {
			t.Errorf("configuration is %+v", c)
		}
	}
	if n := downloads.Load(); n != 1 { // the configuration
		t.Errorf("%d blobs were downloaded again", n)
	}
}

func pushBase(t *testing.T, reference string) {
	t.Helper()
	scratch, err := image.Scratch("linux", runtime.GOARCH)
	must.NoError(t, err)
	layer, err := image.FileLayer(filepath.Join(t.TempDir(), "layer"), func(w io.Writer) error {
		archive := tar.NewWriter(w)
		return errors.Join(
			archive.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: "link", Linkname: "srv"}),
			archive.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "./link/html/", Mode: 0o770, Uid: 33, Gid: 33}),
			archive.Close(),
		)
	})
	must.NoError(t, err)
	made, err := image.Append(scratch, layer, "test", map[string]any{
		"Entrypoint": []string{"/nginx"}, "Env": []string{"PATH=/bin", "LANG=en"}, "User": "33",
	})
	must.NoError(t, err)
	tag, err := name.NewTag(reference)
	must.NoError(t, err)
	must.NoError(t, remote.Write(tag, made))
}

// program returns the start of a program for Linux, with segments of these types.
func program(t *testing.T, machine elf.Machine, segments ...elf.ProgType) string {
	t.Helper()
	header := elf.Header64{Type: uint16(elf.ET_EXEC), Machine: uint16(machine), Version: 1, Ehsize: 64, Phoff: 64, Phentsize: 56, Phnum: uint16(len(segments))}
	copy(header.Ident[:], elf.ELFMAG+string([]byte{byte(elf.ELFCLASS64), byte(elf.ELFDATA2LSB), byte(elf.EV_CURRENT)}))
	var content bytes.Buffer
	must.NoError(t, binary.Write(&content, binary.LittleEndian, header))
	for _, segment := range segments {
		must.NoError(t, binary.Write(&content, binary.LittleEndian, elf.Prog64{Type: uint32(segment)}))
	}
	return content.String()
}

func TestProgramIsTheCommand(t *testing.T) {
	a := app(t, map[string]string{"bin/web-v2*": program(t, elf.EM_AARCH64)})
	must.NoError(t, os.Symlink("bin/web-v2", filepath.Join(a.Dir, "web")))
	_, read := build(t, Builder{StateDir: t.TempDir()}, a, body{Path: "web", Platform: "linux/arm64"})
	config, err := read.ConfigFile()
	must.NoError(t, err)
	if files := list(t, read); !slices.Equal(config.Config.Cmd, []string{"/app/web"}) || !strings.HasPrefix(files[2], "-rwxr-xr-x 0 app/web ") {
		t.Errorf("command is %q, files are %q", config.Config.Cmd, files)
	}
}

func TestMistakesAreFoundBeforeTheImageRuns(t *testing.T) {
	a := app(t, map[string]string{
		"out/run*": "#!run", "script*": "#!/bin/sh", "empty*": "",
		"arm*": program(t, elf.EM_AARCH64), "dynamic*": program(t, elf.EM_AARCH64, elf.PT_LOAD, elf.PT_INTERP),
	})
	for want, b := range map[string]body{
		"no such file":               {Path: "none"},
		"set command":                {Path: "out"},
		"not a program for Linux":    {Path: "script"},
		"empty is not a program":     {Path: "empty"},
		"not for linux/amd64":        {Path: "arm", Platform: "linux/amd64"},
		"needs shared libraries":     {Path: "dynamic", Platform: "linux/arm64"},
		"absolute path in the image": {Path: "out", Workdir: "app"},
		"users with names":           {Path: "out", User: "www-data:www-data"},
		`not "windows/amd64"`:        {Path: "out", Platform: "windows/amd64"},
		`not "linux"`:                {Path: "out", Platform: "linux"},
		"a name without a tag":       {Path: "out", Image: "web:1"},
		"URL scheme":                 {Path: "out", Command: []string{"x"}, Base: "http://nginx"},
	} {
		_, err := Builder{StateDir: t.TempDir()}.Build(context.Background(), &plugin.BuildRequest{App: a, Body: b, Output: io.Discard})
		if !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v", b, err)
		}
	}
}
