package engine

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/registry"
)

// registryTimeout is how long a deployment waits for a registry if the engine has an image that can be used instead.
const registryTimeout = 10 * time.Second

// ImageStore has the images of an engine.
type ImageStore struct{ *client.Client }

// Image is an image in the engine.
type Image struct {
	image.InspectResponse
	Name string // the name by which the image was found
	// Incomplete says that the engine can run the image, but cannot save it. Containerd's image store
	// does not download a layer that it has unpacked before, even if the earlier layer was compressed differently (moby
	// issue 49784).
	Incomplete bool
	// PulledDigest is the digest that the registry has just given for the image, if it was asked.
	PulledDigest string
}

// DigestIn returns the image's digest in the repository of a name, or "". An image can have had several.
func (i *Image) DigestIn(name string) string {
	for _, known := range i.RepoDigests {
		if _, digest, _ := strings.Cut(known, "@"); repositoryOf(known) == repositoryOf(name) {
			return cmp.Or(i.PulledDigest, digest)
		}
	}
	return i.PulledDigest
}

// WithDigest replaces the tag in a name by a digest. Without a digest, it returns "".
func WithDigest(name, digest string) string {
	if digest == "" {
		return ""
	}
	return withoutTag(name) + "@" + digest
}

// ImageName returns the name by which the engine knows an artifact's image, or can pull it.
func ImageName(a *plugin.Artifact) (string, error) {
	i := a.Image
	switch {
	case i == nil && a.Values["name"] != "":
		return a.Values["name"], nil // The builder "exec" names its image in this way.
	case i == nil:
		return "", errs.New(errs.Invalid, `use "docker": the build has made %s, not a container image: `+
			`use "docker" in the build block too`, a.Description)
	case i.Pushed && i.Digest != "" && !strings.Contains(i.Name, "@"):
		return WithDigest(i.Name, i.Digest), nil
	default:
		return i.Name, nil
	}
}

// withoutTag removes the tag from an image's name. A colon before the last slash begins a port, not a tag.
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
	if a.Image != nil && a.Image.Chosen != nil {
		return s.provideChosen(ctx, a, output)
	}
	if renamed := s.Renamed(ctx, a); renamed != nil {
		return renamed, nil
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

// provideChosen returns the build that was chosen for a tag. Its name is the tag only if that still means this build.
func (s ImageStore) provideChosen(ctx context.Context, a *plugin.Artifact, output io.Writer) (*Image, error) {
	chosen := a.Image.Chosen
	if tagged, err := s.Inspect(ctx, a.Image.Name); err == nil && tagged.ID == chosen.ID {
		return tagged, nil
	}
	found, err := s.Inspect(ctx, chosen.ID)
	if err != nil && chosen.Source != "" {
		return s.Find(ctx, chosen.Source, a, output) // A job that has pulled the tag since has removed the image.
	}
	return found, err
}

// Find returns an image by its ID, or by a name with a digest, which it pulls if necessary with an artifact's login.
func (s ImageStore) Find(ctx context.Context, name string, a *plugin.Artifact, output io.Writer) (*Image, error) {
	hasDigest := strings.Contains(name, "@")
	if !hasDigest && !strings.HasPrefix(name, "sha256:") {
		return nil, errs.New(errs.NotFound, "the digest of the image is not known")
	}
	found, err := s.Inspect(ctx, name)
	if err == nil || !hasDigest {
		return found, err
	}
	if _, err := s.Pull(ctx, name, a, registryTimeout, output); err != nil {
		return nil, err
	}
	return s.Inspect(ctx, name)
}

// Renamed returns the image of an artifact under its ID if another image has taken its name in the engine, and otherwise
// nil. That happens when several workspaces have the same registry block with "local".
func (s ImageStore) Renamed(ctx context.Context, a *plugin.Artifact) *Image {
	if a.Image == nil || a.Image.Pushed || a.Image.Digest == "" {
		return nil
	}
	named, err := s.ImageInspect(ctx, a.Image.Name)
	if err != nil || named.ID == a.Image.Digest {
		return nil
	}
	// Containerd's image store has other IDs than an archive, so only the name finds an image that was loaded there.
	built, _ := s.Inspect(ctx, a.Image.Digest)
	return built
}

// Inspect returns an image of the engine. The error has the kind NotFound if the engine does not have the image.
func (s ImageStore) Inspect(ctx context.Context, name string) (*Image, error) {
	found, err := s.ImageInspect(ctx, name)
	if errdefs.IsNotFound(err) {
		return nil, errs.New(errs.NotFound, "inspect image %s: %w", name, err)
	}
	if err != nil {
		return nil, errs.New(errs.Invalid, "inspect image %s: %w", name, err)
	}
	described := &Image{InspectResponse: found.InspectResponse, Name: name}
	described.Incomplete = s.IsIncomplete(ctx, found.InspectResponse)
	if described.Os == "" {
		if err := s.readConfig(ctx, described); err != nil {
			return nil, errs.New(errs.Invalid,
				"read the configuration of image %s, which the engine has only in part: %w", name, err)
		}
	}
	return described, nil
}

// HasOnlyTag reports whether an artifact names an image in a registry by its tag, without a digest. The artifacts of
// the builder "docker-ref" do.
func HasOnlyTag(a *plugin.Artifact) bool {
	return a.Image != nil && a.Image.Pushed && a.Image.Digest == ""
}

// Refresh is like Provide, but it pulls a tag again, because the tag may have moved. If the pull fails, Refresh returns
// the image that the engine has, and prints a note. It pulls no tag for which a build is chosen.
func (s ImageStore) Refresh(
	ctx context.Context, a *plugin.Artifact, output io.Writer,
) (found *Image, pulled bool, err error) {
	if !HasOnlyTag(a) {
		found, err = s.Provide(ctx, a, output)
		return found, false, err
	}
	if chosen := a.Image.Chosen; chosen != nil {
		found, err = s.provideChosen(ctx, a, output)
		return found, chosen.Pulled, err
	}
	name := a.Image.Name
	previous, _ := s.Inspect(ctx, name) // If the error matters, the pull fails with it too.
	var timeout time.Duration
	if previous != nil {
		timeout = registryTimeout
	}
	digest, err := s.Pull(ctx, name, a, timeout, output)
	if err != nil {
		if previous == nil || ctx.Err() != nil {
			return nil, false, err
		}
		ReportFallback(output, previous, err)
		return previous, false, nil
	}
	found, err = s.Inspect(ctx, name)
	if err != nil {
		return nil, false, err
	}
	found.PulledDigest = digest
	tagHasMoved := previous != nil && previous.ID != found.ID
	if tagHasMoved {
		if s.inRegistry(ctx, previous, a) {
			s.removeUntagged(ctx, previous.ID)
		} else {
			fmt.Fprintf(output, "image %s has lost its tag, and stays because it may be the only copy; "+
				"to deploy it, push it or give it a name that no registry has\n", previous.shortID())
		}
	}
	fmt.Fprintf(output, "use %s as its registry has it now (image %s)\n", name, found.shortID())
	return found, true, nil
}

// ReportFallback tells the user that the engine's own image is used, and why the registry's image is not.
func ReportFallback(output io.Writer, own *Image, why error) {
	fmt.Fprintf(output, "use the engine's own %s (image %s): %v\n", own.Name, own.shortID(), why)
}

// shortID returns the ID as "docker images" shows it.
func (i *Image) shortID() string {
	id := strings.TrimPrefix(i.ID, "sha256:")
	return id[:min(len(id), 12)]
}

// fetch loads an artifact's image from its archive, or pulls it.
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
		return errs.New(errs.NotFound,
			"image %s is no longer in the Docker engine: build it again with \"waypoint up\"", name)
	}
	_, err := s.Pull(ctx, name, a, 0, output)
	return err
}

// Pull is pullOnce, but tries a second time after the status 429. Engines do not pass on how long a registry wants them
// to wait.
func (s ImageStore) Pull(
	ctx context.Context, name string, a *plugin.Artifact, timeout time.Duration, output io.Writer,
) (digest string, err error) {
	digest, err = s.pullOnce(ctx, name, a, timeout, output)
	if err != nil && tooManyRequests.MatchString(err.Error()) && task.Sleep(ctx, registry.RetryPause) == nil {
		return s.pullOnce(ctx, name, a, timeout, output)
	}
	return digest, err
}

var tooManyRequests = regexp.MustCompile(`(?i)too ?many ?requests|\bHTTP 429\b`)

// pullOnce pulls an artifact's image by a name. Unless timeout is 0, it gives up if the registry has not found the image
// within that time. The download itself has no time limit. The digest is empty if the engine does not report it.
func (s ImageStore) pullOnce(
	ctx context.Context, name string, a *plugin.Artifact, timeout time.Duration, output io.Writer,
) (digest string, err error) {
	login, err := registry.JobLogin(ctx, name, a)
	if err != nil {
		return "", err
	}
	fmt.Fprintf(output, "pull %s\n", name)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var timer *time.Timer
	if timeout > 0 {
		timer = time.AfterFunc(timeout, func() {
			cancel(fmt.Errorf("the registry has not answered within %s", timeout))
		})
	}
	// ImagePull returns when the engine sends its first progress message.
	pull, err := s.ImagePull(ctx, name, client.ImagePullOptions{RegistryAuth: login})
	if timer != nil {
		timer.Stop()
	}
	if err == nil {
		digest, err = awaitPull(ctx, pull, output)
	}
	if err != nil {
		cause := cmp.Or(context.Cause(ctx), err)
		remedy := cmp.Or(pullRemedy(name, err), plugin.PullHint(ctx, err.Error()))
		return "", errs.New(errs.Invalid, "pull image %s: %w%s", name, cause, remedy)
	}
	return digest, nil
}

// awaitPull returns the digest of a pulled image. From time to time it says how far the engine is.
func awaitPull(ctx context.Context, pull client.ImagePullResponse, output io.Writer) (digest string, err error) {
	progress := newPullProgress()
	for message, err := range pull.JSONMessages(ctx) {
		if err != nil {
			return "", err
		}
		if message.Error != nil {
			return "", message.Error
		}
		if reported, ok := strings.CutPrefix(message.Status, "Digest: "); ok {
			digest = reported
		}
		if message.Progress != nil {
			progress.note(message.Status, message.ID, message.Progress.Current)
			progress.report(output)
		}
	}
	return digest, nil
}

// pullRemedy returns the end of a message that says what to set if the engine does not trust a registry. It has to look
// at the error's text, because engines send nothing else.
func pullRemedy(name string, err error) string {
	host, _, _ := strings.Cut(name, "/")
	namesRegistry := host != name && strings.ContainsAny(host, ".:")
	insecure := fmt.Sprintf(`add %q to insecure-registries in the engine's daemon.json (Podman: registries.conf); `+
		`"insecure" in the project file is only for the runner`, host)
	text := err.Error()
	switch {
	case strings.Contains(text, "server gave HTTP response to HTTPS client"):
		return "; for a registry without TLS, " + insecure
	case strings.Contains(text, "x509: certificate signed by unknown authority") && namesRegistry:
		return fmt.Sprintf("; save its authority's certificate as /etc/docker/certs.d/%s/ca.crt, or %s", host, insecure)
	}
	return ""
}
