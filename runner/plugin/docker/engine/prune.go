package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	imagetypes "github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
)

// KeptBuilds is how many builds of an app are kept that no deployment uses, to deploy them
// later.
const KeptBuilds = 3

// Prune removes images of an app that no container uses: all but the newest builds, and those that were pulled for
// deployments. Former are the IDs of images that its containers had. What fails is tried again next time.
func (s ImageStore) Prune(ctx context.Context, app plugin.App, output io.Writer, former ...string) {
	images, containers, err := s.listAll(ctx)
	if err != nil {
		fmt.Fprintf(output, "old images stay: %v\n", err)
		return
	}
	removed := 0
	for _, names := range unusedImages(app, images, usedImages(containers), former) {
		gone, err := s.removeImage(ctx, names)
		if gone {
			removed++
		} else if err != nil {
			fmt.Fprintf(output, "an old image stays: %v\n", err)
		}
	}
	if removed > 0 {
		fmt.Fprintf(output, "removed %d old images\n", removed)
	}
}

// unusedImages returns the names of each image of an app that can be removed. Those with other tags are not ours.
func unusedImages(app plugin.App, images []imagetypes.Summary, used map[string]bool, former []string) (unused [][]string) {
	var builds []string
	for _, i := range images {
		built := i.Labels[image.BuildLabel] == image.BuildID(app)
		tags, digests := namesOf(i)
		if len(tags) == 0 && !used[i.ID] && (built || slices.Contains(former, i.ID)) {
			unused = append(unused, append(digests, i.ID))
		}
		for _, name := range tags {
			if built && strings.HasPrefix(name, image.Repository(app)+":") && !used[name] {
				builds = append(builds, name)
			}
		}
	}
	slices.Sort(builds) // tags begin with the time of the build
	for _, name := range builds[:max(0, len(builds)-KeptBuilds)] {
		unused = append(unused, []string{name})
	}
	return unused
}

// removeUntagged removes an image that has lost its tag to a newer one, unless it has another or a container.
func (s ImageStore) removeUntagged(ctx context.Context, id string) {
	found, err := s.Inspect(ctx, id)
	if err == nil && len(found.RepoTags) == 0 {
		_, _ = s.removeImage(ctx, []string{id}) // it only takes space
	}
}

// RemovePulled removes images that the engine has pulled for deployments, as each machine of a swarm does by itself: those
// from a registry, such as "127.0.0.1:9705", those that were built for an app, and other versions of what instances
// run here. An image stays if it has a tag or a container, or if keep returns true for one of its digests.
func (Images) RemovePulled(ctx context.Context, from string, keep func(digest string) bool) error {
	e, err := Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	images, containers, err := e.Images.listAll(ctx)
	if err != nil {
		return err
	}
	used, deployed := usedImages(containers), map[string]bool{}
	for _, c := range containers {
		if c.Labels[LabelDeployment] != "" {
			deployed[repository(c.Image)] = true
		}
	}
	var failed []error
	for _, i := range images {
		tags, digests := namesOf(i)
		ours := i.Labels[image.BuildLabel] != "" ||
			slices.ContainsFunc(digests, func(name string) bool { return strings.HasPrefix(name, from+"/") || deployed[repository(name)] })
		if !ours || len(tags) > 0 || len(digests) == 0 || used[i.ID] {
			continue
		}
		kept := false
		for _, name := range digests {
			_, digest, _ := strings.Cut(name, "@")
			kept = keep(digest) || kept
		}
		if !kept {
			_, err := e.Images.removeImage(ctx, digests)
			failed = append(failed, err)
		}
	}
	return errors.Join(failed...)
}

// listAll returns all images and containers, also those of services.
func (s ImageStore) listAll(ctx context.Context) ([]imagetypes.Summary, []container.Summary, error) {
	images, err := s.ImageList(ctx, client.ImageListOptions{})
	if err != nil {
		return nil, nil, errs.New(errs.Unavailable, "list images: %w", err)
	}
	containers, err := s.ContainerList(ctx, client.ContainerListOptions{All: true})
	if err != nil {
		return nil, nil, errs.New(errs.Unavailable, "list containers: %w", err)
	}
	return images.Items, containers.Items, nil
}

// usedImages returns the names and IDs of the images that containers have.
func usedImages(containers []container.Summary) map[string]bool {
	used := map[string]bool{}
	for _, c := range containers {
		used[familiar(c.Image)], used[c.ImageID] = true, true
	}
	return used
}

// namesOf returns the names of an image with a tag, and those with a digest. Containerd's image store lists both kinds in
// RepoTags and only one in RepoDigests, and engines before release 24 list placeholders.
func namesOf(i imagetypes.Summary) (tags, digests []string) {
	for _, name := range slices.Concat(i.RepoTags, i.RepoDigests) {
		switch name = familiar(name); {
		case strings.HasPrefix(name, "<none>"), strings.HasPrefix(name, "sha256:"), slices.Contains(digests, name):
		case strings.Contains(name, "@"):
			digests = append(digests, name)
		default:
			tags = append(tags, name)
		}
	}
	return tags, digests
}

// familiar removes the registry that Podman adds to names without one.
func familiar(name string) string {
	for _, prefix := range []string{"docker.io/library/", "docker.io/", "localhost/"} {
		if short, ok := strings.CutPrefix(name, prefix); ok {
			return short
		}
	}
	return name
}

// repository returns the name of an image without tag and digest.
func repository(name string) string {
	name, _, _ = strings.Cut(familiar(name), "@")
	return withoutTag(name)
}

// removeImage removes these names of an image, and with its last one the image. It is no error if a container or another
// image needs it.
func (s ImageStore) removeImage(ctx context.Context, names []string) (removed bool, err error) {
	for _, name := range names {
		_, err := s.ImageRemove(ctx, name, client.ImageRemoveOptions{PruneChildren: true})
		switch {
		case err == nil:
			removed = true
		case errdefs.IsConflict(err):
			return false, nil
		case !errdefs.IsNotFound(err):
			return false, errs.New(errs.Unavailable, "remove image %s: %w", name, err)
		}
	}
	return removed, nil
}
