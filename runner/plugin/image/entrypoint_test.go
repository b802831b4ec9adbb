package image

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

// binaries is a plugin.Binary that has the entrypoint for linux on amd64 and arm64.
func binaries(t *testing.T) plugin.Binary {
	t.Helper()
	dir := t.TempDir()
	return func(system, arch string) (string, error) {
		if system != "linux" || arch != "amd64" && arch != "arm64" {
			return "", errs.New(errs.Invalid, "no entrypoint for %s/%s", system, arch)
		}
		path := filepath.Join(dir, arch)
		return path, os.WriteFile(path, []byte("entrypoint for "+arch), 0o700)
	}
}

// base returns an image with two layers for linux on arch that starts a command.
func base(t *testing.T, arch string, entrypoint, cmd []string) v1.Image {
	t.Helper()
	made, err := random.Image(100, 2)
	must.NoError(t, err)
	config, err := made.ConfigFile()
	must.NoError(t, err)
	config.OS, config.Architecture = "linux", arch
	config.Config = v1.Config{Entrypoint: entrypoint, Cmd: cmd, User: "65532", WorkingDir: "/app"}
	made, err = mutate.ConfigFile(made, config)
	must.NoError(t, err)
	return made
}

func TestContainersStartTheEntrypointAndTheirCommand(t *testing.T) {
	shell := []string{"/bin/sh", "-c", "exec app $PORT"}
	hand := []string{"/usr/local/bin/waypoint-entrypoint"}
	for name, c := range map[string]struct{ entrypoint, cmd, want []string }{
		"ENTRYPOINT and CMD":        {[]string{"/app"}, []string{"serve"}, []string{EntrypointPath, "/app"}},
		"only ENTRYPOINT":           {shell, nil, append([]string{EntrypointPath}, shell...)},
		"only CMD, as a string":     {nil, shell, []string{EntrypointPath}},
		"neither":                   {nil, nil, []string{EntrypointPath}},
		"installed as ENTRYPOINT":   {hand, []string{"/app"}, hand},
		"installed as CMD":          {nil, append(hand, "/app"), nil},
		"already added by Waypoint": {[]string{EntrypointPath, "/app"}, nil, []string{EntrypointPath, "/app"}},
	} {
		t.Run(name, func(t *testing.T) {
			old := base(t, "amd64", c.entrypoint, c.cmd)
			made, err := WithEntrypoint(old, binaries(t))
			must.NoError(t, err)
			must.NoError(t, validate.Image(made))
			config, err := made.ConfigFile()
			must.NoError(t, err)
			if !slices.Equal(config.Config.Entrypoint, c.want) || !slices.Equal(config.Config.Cmd, c.cmd) {
				t.Errorf("Entrypoint %q, Cmd %q", config.Config.Entrypoint, config.Config.Cmd)
			}
			if config.Config.User != "65532" || config.Config.WorkingDir != "/app" {
				t.Errorf("other settings changed: %+v", config.Config)
			}
			if starts, err := Starts(made); !starts || err != nil {
				t.Errorf("starts the entrypoint: %v, %v", starts, err)
			}
			if unchanged := slices.Equal(c.entrypoint, c.want); unchanged != (made == old) {
				t.Errorf("the image is unchanged: %v", made == old)
			}
		})
	}
}

func TestUnknownFieldsOfTheConfigurationStay(t *testing.T) {
	raw := `{"os":"linux","architecture":"amd64","rootfs":{"type":"layers","diff_ids":[]},"future":1e3,` +
		`"config":{"Cmd":["/app"],"Healthcheck":{"StartInterval":5}}}`
	old, err := assemble(newManifest(), []byte(raw), nil)
	must.NoError(t, err)
	made, err := WithEntrypoint(old, binaries(t))
	must.NoError(t, err)
	config, err := made.RawConfigFile()
	must.NoError(t, err)
	for _, want := range []string{`"future":1e3`, `"Healthcheck":{"StartInterval":5}`, `"Cmd":["/app"]`} {
		if !strings.Contains(string(config), want) {
			t.Errorf("no %s in %s", want, config)
		}
	}
}

func TestAnyUserCanRunTheEntrypoint(t *testing.T) {
	made, err := WithEntrypoint(base(t, "arm64", []string{"/app"}, nil), binaries(t))
	must.NoError(t, err)
	layers, err := made.Layers()
	must.NoError(t, err)
	if len(layers) != 3 {
		t.Fatalf("%d layers, want one more than 2", len(layers))
	}
	content, err := layers[2].Uncompressed()
	must.NoError(t, err)
	defer content.Close()
	var got []string
	for reader := tar.NewReader(content); ; {
		header, err := reader.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		must.NoError(t, err)
		text, err := io.ReadAll(reader)
		must.NoError(t, err)
		got = append(got, header.FileInfo().Mode().String()+" "+header.Name+" "+string(text))
		if header.Uid != 0 || header.Gid != 0 || !header.ModTime.Equal(time.Unix(0, 0)) {
			t.Errorf("header is %+v", header)
		}
	}
	want := []string{"drwxr-xr-x .waypoint/ ", "-rwxr-xr-x .waypoint/waypoint-entrypoint entrypoint for arm64"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestDigestIsReproducible(t *testing.T) {
	old := base(t, "amd64", []string{"/app"}, nil)
	var digests []v1.Hash
	for _, modified := range []time.Time{time.Unix(1e9, 0), time.Unix(2e9, 0)} {
		path := filepath.Join(t.TempDir(), modified.Format("entrypoint-2006"))
		must.NoError(t, os.WriteFile(path, []byte("the same"), 0o700))
		must.NoError(t, os.Chtimes(path, modified, modified))
		made, err := WithEntrypoint(old, func(string, string) (string, error) { return path, nil })
		must.NoError(t, err)
		digest, err := made.Digest()
		must.NoError(t, err)
		digests = append(digests, digest)
	}
	if digests[0] != digests[1] {
		t.Errorf("the digests differ: %v", digests)
	}
}

func TestOCIImageGetsAnOCILayer(t *testing.T) {
	old := mutate.MediaType(base(t, "amd64", []string{"/app"}, nil), types.OCIManifestSchema1)
	made, err := WithEntrypoint(old, binaries(t))
	must.NoError(t, err)
	manifest, err := made.Manifest()
	must.NoError(t, err)
	if manifest.MediaType != types.OCIManifestSchema1 || manifest.Layers[2].MediaType != types.OCILayer {
		t.Errorf("manifest is %+v", manifest)
	}
}

func TestEachArchitectureGetsItsEntrypoint(t *testing.T) {
	index := mutate.AppendManifests(mutate.IndexMediaType(emptyIndex(t), types.OCIImageIndex),
		of(t, "amd64", nil), of(t, "arm64", nil), of(t, "s390x", nil),
		of(t, "unknown", map[string]string{attestation: "attestation-manifest"}))
	var output strings.Builder
	made, err := IndexWithEntrypoint(index, binaries(t), &output)
	must.NoError(t, err)
	must.NoError(t, validate.Index(made))
	manifest, err := made.IndexManifest()
	must.NoError(t, err)
	var architectures []string
	for _, described := range manifest.Manifests {
		architectures = append(architectures, described.Platform.Architecture)
		image, err := made.Image(described.Digest)
		must.NoError(t, err)
		if starts, err := Starts(image); !starts || err != nil {
			t.Errorf("%s starts the entrypoint: %v, %v", described.Platform, starts, err)
		}
	}
	if !slices.Equal(architectures, []string{"amd64", "arm64"}) {
		t.Errorf("architectures are %v", architectures)
	}
	if want := "left out, because the entrypoint cannot be added: attestations, linux/s390x\n"; output.String() != want {
		t.Errorf("output is %q", &output)
	}
	if again, err := IndexWithEntrypoint(made, binaries(t), &output); err != nil || again != made {
		t.Errorf("adding it again changes the index: %v", err)
	}
	if _, err := IndexWithEntrypoint(mutate.AppendManifests(emptyIndex(t), of(t, "s390x", nil)), binaries(t), &output); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), "no entrypoint for linux/s390x") {
		t.Errorf("no architecture can have the entrypoint: %v", err)
	}
}

func emptyIndex(t *testing.T) v1.ImageIndex {
	t.Helper()
	index, err := random.Index(1, 1, 0)
	must.NoError(t, err)
	return index
}

// of returns a manifest of an index: an image for linux on arch.
func of(t *testing.T, arch string, annotations map[string]string) mutate.IndexAddendum {
	t.Helper()
	return mutate.IndexAddendum{Add: base(t, arch, []string{"/app"}, nil), Descriptor: v1.Descriptor{
		Platform: &v1.Platform{OS: "linux", Architecture: arch}, Annotations: annotations,
	}}
}

// Only the image knows its stop signal, and the entrypoint has to use it for restarts.
func TestEntrypointKnowsTheStopSignal(t *testing.T) {
	old := base(t, "amd64", []string{"/postgres"}, nil)
	config, err := old.ConfigFile()
	must.NoError(t, err)
	config.Config.StopSignal, config.Config.Env = "SIGINT", []string{"A=1"}
	old, err = mutate.ConfigFile(old, config)
	must.NoError(t, err)
	made, err := WithEntrypoint(old, binaries(t))
	must.NoError(t, err)
	config, err = made.ConfigFile()
	must.NoError(t, err)
	if want := []string{"WAYPOINT_ENTRYPOINT_STOP_SIGNAL=SIGINT", "A=1"}; !slices.Equal(config.Config.Env, want) || config.Config.StopSignal != "SIGINT" {
		t.Errorf("Env %q, StopSignal %q", config.Config.Env, config.Config.StopSignal)
	}
}
