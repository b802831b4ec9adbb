package image

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"waypoint/errs"
	"waypoint/test/must"
)

// containerdEngine stands in for the archive of Docker 29, as containerd's exporter writes it: an image for two platforms,
// with an attestation, a platform that has only its manifest, and one that has nothing.
func containerdEngine(t testing.TB) map[string]string {
	t.Helper()
	files := map[string]string{"oci-layout": `{"imageLayoutVersion":"1.0.0"}`}
	add := func(kind types.MediaType, content, more string) (name, descriptor string) {
		digest, size, err := v1.SHA256(strings.NewReader(content))
		must.NoError(t, err)
		files[blobName(digest)] = content
		return blobName(digest), fmt.Sprintf(`{"mediaType":%q,"digest":%q,"size":%d%s}`, kind, digest, size, more)
	}
	layerName, layer := add(types.OCIUncompressedLayer, plainLayer, "")
	var manifests []string
	for _, arch := range []string{"amd64", "arm64", "unknown", "riscv64", "s390x"} {
		system, layers, more := "linux", layer, ""
		if arch == "unknown" {
			system, more = arch, `,"annotations":{"vnd.docker.reference.type":"attestation-manifest"}`
			_, layers = add("application/vnd.in-toto+json", `{"_type":"https://in-toto.io/Statement/v0.1"}`, "")
		}
		platform := fmt.Sprintf(`"os":%q,"architecture":%q`, system, arch)
		configName, config := add(types.OCIConfigJSON, `{`+platform+`,"config":{"Cmd":["/app"]},"rootfs":{"type":"layers","diff_ids":["`+plainID+`"]}}`, "")
		name, manifest := add(types.OCIManifestSchema1, `{"schemaVersion":2,"config":`+config+`,"layers":[`+layers+`]}`, `,"platform":{`+platform+`}`+more)
		manifests = append(manifests, manifest)
		switch arch {
		case "amd64":
			files["manifest.json"] = fmt.Sprintf(`[{"Config":%q,"RepoTags":["web:1"],"Layers":[%q]}]`, configName, layerName)
		case "s390x":
			delete(files, name)
			fallthrough
		case "riscv64":
			delete(files, configName)
		}
	}
	_, index := add(types.OCIImageIndex, `{"schemaVersion":2,"manifests":[`+strings.Join(manifests, ",")+`]}`,
		`,"annotations":{"containerd.io/distribution.source.docker.io":"library/web,own/web"}`)
	files["index.json"] = `{"schemaVersion":2,"manifests":[` + index + `]}`
	return files
}

func TestArchiveWithSeveralPlatforms(t *testing.T) {
	dir := t.TempDir()
	file, err := os.Open(writeArchive(t, dir, containerdEngine(t)))
	must.NoError(t, err)
	defer file.Close()
	found, err := AllFromArchive(file, dir)
	must.NoError(t, err)
	index, ok := found.(v1.ImageIndex)
	if !ok {
		t.Fatalf("the archive has a %T", found)
	}
	index, err = IndexWithEntrypoint(index, func(string, string) (string, error) { return file.Name(), nil }, io.Discard)
	must.NoError(t, err)
	must.NoError(t, validate.Index(index))
	manifest, err := index.IndexManifest()
	must.NoError(t, err)
	var platforms []string
	for _, m := range manifest.Manifests {
		platforms = append(platforms, m.Platform.String())
	}
	if !slices.Equal(platforms, []string{"linux/amd64", "linux/arm64"}) {
		t.Errorf("platforms are %q", platforms)
	}
}

func TestArchiveTellsSourcesAndMissingLayers(t *testing.T) {
	files := containerdEngine(t)
	read := func() ([]string, error) {
		dir := t.TempDir()
		file, err := os.Open(writeArchive(t, dir, files))
		must.NoError(t, err)
		defer file.Close()
		_, sources, err := FromArchiveWithSources(file, dir)
		return sources, err
	}
	if sources, err := read(); err != nil || !slices.Equal(sources, []string{"library/web", "own/web"}) {
		t.Errorf("the sources are %q: %v", sources, err)
	}
	delete(files, "blobs/"+strings.Replace(plainID, ":", "/", 1))
	if _, err := read(); !errs.Is(err, errs.NotFound) {
		t.Errorf("a missing layer gives %v", err)
	}
}
