package image

import (
	"archive/tar"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"waypoint/test/must"
)

func TestArchiveWithCompressedLayers(t *testing.T) {
	want := base(t, "amd64", []string{"/app"}, nil)
	path := filepath.Join(t.TempDir(), "image.tar")
	must.NoError(t, tarball.WriteToFile(path, name.MustParseReference("web:1"), want))
	got, err := fromFile(t, path)
	must.NoError(t, err)
	must.NoError(t, validate.Image(got))
	sameLayers(t, got, want)
}

func sameLayers(t *testing.T, got, want v1.Image) {
	t.Helper()
	a, err := got.ConfigName()
	must.NoError(t, err)
	b, err := want.ConfigName()
	must.NoError(t, err)
	if a != b {
		t.Errorf("configuration is %s, want %s", a, b)
	}
}

// plainLayer is an archive without entries, as a layer.
var plainLayer = strings.Repeat("\x00", 1024)

const plainID = "sha256:5f70bf18a086007016e948b04aed3b82103a36bea41755b6cddfaf10ace3c6ef"

// olderEngine returns the archive of an engine that writes layers without compression, and a
// link for a layer that occurs twice.
func olderEngine() map[string]string {
	return map[string]string{
		"1.json": `{"os":"linux","architecture":"amd64","config":{"Cmd":["/app"]},` +
			`"rootfs":{"type":"layers","diff_ids":["` + plainID + `","` + plainID + `"]}}`,
		"a/layer.tar": plainLayer, "b/layer.tar": "->../a/layer.tar",
		"manifest.json": `[{"Config":"1.json","RepoTags":["web:1"],"Layers":["a/layer.tar","b/layer.tar"]}]`,
	}
}

func TestArchiveOfAnOlderEngine(t *testing.T) {
	made, err := fromFile(t, writeArchive(t, t.TempDir(), olderEngine()))
	must.NoError(t, err)
	must.NoError(t, validate.Image(made))
	layers, err := made.Layers()
	must.NoError(t, err)
	if size, _ := layers[1].Size(); len(layers) != 2 || size >= int64(len(plainLayer)) {
		t.Errorf("%d layers, the second has %d bytes", len(layers), size)
	}
}

func TestBrokenArchives(t *testing.T) {
	config := `{"rootfs":{"type":"layers","diff_ids":["` + strings.Replace(plainID, "5f", "00", 1) + `"]}}`
	for name, files := range map[string]map[string]string{
		"no manifest":         {"1.json": config},
		"no image":            {"manifest.json": `[]`},
		"null":                {"manifest.json": `null`},
		"no configuration":    {"manifest.json": `[{"Config":"1.json"}]`},
		"fewer layers":        {"manifest.json": `[{"Config":"1.json"}]`, "1.json": config},
		"no such layer":       {"manifest.json": `[{"Config":"1.json","Layers":["a"]}]`, "1.json": config},
		"another layer":       {"manifest.json": `[{"Config":"1.json","Layers":["a"]}]`, "1.json": config, "a": plainLayer},
		"links to each other": {"manifest.json": "->a", "a": "->manifest.json"},
		"large description":   {"manifest.json": strings.Repeat(" ", maxText+1)},
	} {
		if made, err := fromFile(t, writeArchive(t, t.TempDir(), files)); err == nil {
			t.Errorf("%s: no error, but %v", name, made)
		}
	}
	if _, err := fromFile(t, os.DevNull); err == nil {
		t.Error("no error for an empty file")
	}
}

func fromFile(t *testing.T, path string) (v1.Image, error) {
	t.Helper()
	file, err := os.Open(path)
	must.NoError(t, err)
	defer file.Close()
	return FromArchive(file, t.TempDir())
}

// writeArchive writes files, those that begin with "->" as links, and returns the archive's path.
func writeArchive(t testing.TB, dir string, files map[string]string) string {
	t.Helper()
	path := filepath.Join(dir, "image.tar")
	file, err := os.Create(path)
	must.NoError(t, err)
	defer file.Close()
	archive := tar.NewWriter(file)
	for name, content := range files {
		header := &tar.Header{Typeflag: tar.TypeReg, Name: name, Size: int64(len(content)), Mode: 0o644}
		if target, ok := strings.CutPrefix(content, "->"); ok {
			header = &tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: target}
			content = ""
		}
		must.NoError(t, archive.WriteHeader(header))
		_, err := archive.Write([]byte(content))
		must.NoError(t, err)
	}
	must.NoError(t, archive.Close())
	return path
}
