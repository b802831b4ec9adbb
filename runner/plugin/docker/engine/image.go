package engine

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/registry"
)

// registryPatience is how long a deployment waits for a registry if the engine has an image that it can use instead.
const registryPatience = 10 * time.Second

// ImageStore has the images of an engine.
type ImageStore struct{ *client.Client }

// Image is an image in the engine.
type Image struct {
	image.InspectResponse
	Name string // by which it was found
	// Incomplete says that the engine can run the image, but neither describe nor save it. Containerd's image store does not
	// download a layer that it has unpacked before, also if that one was compressed differently (moby issue 49784).
	Incomplete bool
}

// ImageName returns the name by which the engine knows an artifact's image or can get it.
func ImageName(a *plugin.Artifact) (string, error) {
	switch i := a.Image; {
	case i == nil && a.Values["name"] != "": // of use "exec"
		return a.Values["name"], nil
	case i == nil:
		return "", errs.New(errs.Invalid, `use "docker": the build has made %s, not a container image: use "docker" in the build block too`, a.Description)
	case i.Pushed && i.Digest != "" && !strings.Contains(i.Name, "@"):
		return withoutTag(i.Name) + "@" + i.Digest, nil
	default:
		return i.Name, nil
	}
}

// withoutTag removes the tag from an image's name. A colon before the last slash is that of a port.
func withoutTag(name string) string {
	if i := strings.LastIndexByte(name, ':'); i > strings.LastIndexByte(name, '/') {
		return name[:i]
	}
	return name
}

// Provide returns an artifact's image. If the engine lacks it, it is loaded from the
// artifact's archive or pulled from the registry.
func (s ImageStore) Provide(ctx context.Context, a *plugin.Artifact, output io.Writer) (*Image, error) {
	name, err := ImageName(a)
	if err != nil {
		return nil, err
	}
	found, err := s.Inspect(ctx, name)
	if !errs.Is(err, errs.NotFound) {
		return found, err
	}
	if err := s.fetch(ctx, name, a, output); err != nil {
		return nil, err
	}
	return s.Inspect(ctx, name)
}

func (s ImageStore) Inspect(ctx context.Context, name string) (*Image, error) {
	found, err := s.ImageInspect(ctx, name)
	if errdefs.IsNotFound(err) {
		return nil, errs.New(errs.NotFound, "inspect image %s: %w", name, err)
	}
	if err != nil {
		return nil, errs.New(errs.Invalid, "inspect image %s: %w", name, err)
	}
	described := &Image{InspectResponse: found.InspectResponse, Name: name, Incomplete: found.Os == ""}
	if described.Incomplete {
		if err := s.readConfig(ctx, described); err != nil {
			return nil, errs.New(errs.Invalid, "read the configuration of image %s, which the engine has only in part: %w", name, err)
		}
	}
	return described, nil
}

// HasOnlyTag reports whether an artifact has only the tag of an image in a registry, as those of "docker-ref" do.
func HasOnlyTag(a *plugin.Artifact) bool {
	return a.Image != nil && a.Image.Pushed && a.Image.Digest == ""
}

// Refresh is provideImage, but pulls a tag again, because it may have moved. If that fails, it returns the image that the
// engine has, and says so.
func (s ImageStore) Refresh(ctx context.Context, a *plugin.Artifact, output io.Writer) (found *Image, pulled bool, err error) {
	if !HasOnlyTag(a) {
		found, err = s.Provide(ctx, a, output)
		return found, false, err
	}
	name := a.Image.Name
	own, _ := s.Inspect(ctx, name) // what matters of an error, the pull meets too
	patience := time.Duration(0)
	if own != nil {
		patience = registryPatience
	}
	if err = s.Pull(ctx, name, a, patience, output); err != nil {
		if own == nil || ctx.Err() != nil {
			return nil, false, err
		}
		ReportFallback(output, own, err)
		return own, false, nil
	}
	if found, err = s.Inspect(ctx, name); err != nil {
		return nil, false, err
	}
	switch {
	case own == nil || own.ID == found.ID:
	case s.inRegistry(ctx, own, a):
		s.removeUntagged(ctx, own.ID)
	default:
		fmt.Fprintf(output, "image %s has lost its tag, and stays because it may be the only copy; to deploy it, push it or give it a name that no registry has\n", own.shortID())
	}
	fmt.Fprintf(output, "use %s as its registry has it now (image %s)\n", name, found.shortID())
	return found, true, nil
}

func ReportFallback(output io.Writer, own *Image, why error) {
	fmt.Fprintf(output, "use the engine's own %s (image %s): %v\n", own.Name, own.shortID(), why)
}

// shortID returns the ID as "docker images" shows it.
func (i *Image) shortID() string {
	id := strings.TrimPrefix(i.ID, "sha256:")
	return id[:min(len(id), 12)]
}

func (s ImageStore) fetch(ctx context.Context, name string, a *plugin.Artifact, output io.Writer) error {
	if path := a.Values["archive"]; path != "" {
		archive, err := os.Open(path)
		if err != nil {
			return errs.New(errs.NotFound, "open the built image: %w; build it again with \"waypoint up\"", err)
		}
		defer archive.Close()
		return s.load(ctx, archive)
	}
	if a.Image != nil && !a.Image.Pushed {
		return errs.New(errs.NotFound, "image %s is no longer in the Docker engine: build it again with \"waypoint up\"", name)
	}
	return s.Pull(ctx, name, a, 0, output)
}

// Pull pulls an artifact's image by a name. Unless patience is 0, it gives up if the registry has not found the image by then.
func (s ImageStore) Pull(ctx context.Context, name string, a *plugin.Artifact, patience time.Duration, output io.Writer) error {
	login, err := registry.EngineLogin(name, a)
	if err != nil {
		return err
	}
	fmt.Fprintf(output, "pull %s\n", name)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	answered := func() bool { return true }
	if patience > 0 {
		answered = time.AfterFunc(patience, func() { cancel(fmt.Errorf("the registry has not answered within %s", patience)) }).Stop
	}
	pull, err := s.ImagePull(ctx, name, client.ImagePullOptions{RegistryAuth: login}) // the engine answers with its first progress
	answered()
	if err == nil {
		err = pull.Wait(ctx)
	}
	if err != nil {
		return errs.New(errs.Invalid, "pull image %s: %w%s", name, cmp.Or(context.Cause(ctx), err), pullRemedy(name, err))
	}
	return nil
}

// pullRemedy says what to set if the engine does not trust a registry, as the end of a message. Engines send only text.
func pullRemedy(name string, err error) string {
	host, _, _ := strings.Cut(name, "/")
	insecure := fmt.Sprintf(`add %q to insecure-registries in the engine's daemon.json (Podman: registries.conf); "insecure" in the project file is only for the runner`, host)
	switch text := err.Error(); {
	case strings.Contains(text, "server gave HTTP response to HTTPS client"):
		return "; for a registry without TLS, " + insecure
	case strings.Contains(text, "x509: certificate signed by unknown authority") && strings.ContainsAny(host, ".:") && host != name:
		return fmt.Sprintf("; save its authority's certificate as /etc/docker/certs.d/%s/ca.crt, or %s", host, insecure)
	}
	return ""
}
