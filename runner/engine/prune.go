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

// KeptBuilds is how many builds of an app are kept although no deployment uses them, so that they can still be
// deployed.
const KeptBuilds = 3

// Prune removes the images of an app that no container uses, except for the newest builds. Former has the IDs of images
// that the app's removed containers had, so that pulled images are removed too. Failures are only printed: the next
// call tries again.
func (s ImageStore) Prune(ctx context.Context, app plugin.App, output io.Writer, former ...string) {
	images, containers, err := s.listAll(ctx)
	if err != nil {
		fmt.Fprintf(output, "old images stay: %v\n", err)
		return
	}
	removed := 0
	for _, names := range unusedImages(app, images, usedImages(containers), former) {
		gone, err := s.Remove(ctx, names)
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

// unusedImages returns, for each image of an app that can be removed, the names to remove. An image with a tag that
// Waypoint has not given it belongs to somebody else, and keeps that tag.
func unusedImages(app plugin.App, images []imagetypes.Summary, used map[string]bool, former []string) [][]string {
	var unused [][]string
	var builds []string
	for _, i := range images {
		if slices.Contains(app.KeptImages, i.ID) {
			continue
		}
		builtForApp := i.Labels[image.BuildLabel] == image.BuildID(app)
		belongsToApp := builtForApp || slices.Contains(former, i.ID)
		tags, digests := namesOf(i)
		if belongsToApp && len(tags) == 0 && !used[i.ID] {
			unused = append(unused, append(digests, i.ID))
		}
		for _, name := range tags {
			if builtForApp && strings.HasPrefix(name, image.Repository(app)+":") && !used[name] {
				builds = append(builds, name)
			}
		}
	}
	slices.Sort(builds) // Tags begin with the time of the build, so the oldest build comes first.
	for _, name := range builds[:max(0, len(builds)-KeptBuilds)] {
		unused = append(unused, []string{name})
	}
	return unused
}

// removeUntagged removes an image that has lost its tag to a newer image, unless it has another tag or a container.
func (s ImageStore) removeUntagged(ctx context.Context, id string) {
	found, err := s.Inspect(ctx, id)
	if err == nil && len(found.RepoTags) == 0 {
		_, _ = s.Remove(ctx, []string{id}) // An image that stays only takes space.
	}
}

// RemovePulled removes images that the engine has pulled for deployments, as each machine of a swarm does by itself.
// These are the images from the registry at the address from, such as "127.0.0.1:9705", the images that were built for
// an app, and other versions of the images that instances run here or of the followed tags. An update pulls the latter
// by their digests, and the instances then run copies with the entrypoint. An image stays if it has a tag or a
// container, or if keep returns true for one of its digests.
func (Images) RemovePulled(ctx context.Context, from string, followed []string, keep func(digest string) bool) error {
	e, err := Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	images, containers, err := e.Images.listAll(ctx)
	if err != nil {
		return err
	}
	used := usedImages(containers)
	deployed := map[string]bool{} // the repositories of the images that instances run
	for _, tag := range followed {
		deployed[repositoryOf(tag)] = true
	}
	for _, c := range containers {
		if c.Labels[LabelDeployment] != "" {
			deployed[repositoryOf(c.Image)] = true
		}
	}
	isOfDeployment := func(name string) bool {
		return strings.HasPrefix(name, from+"/") || deployed[repositoryOf(name)]
	}
	var failures []error
	for _, i := range images {
		tags, digests := namesOf(i)
		ours := i.Labels[image.BuildLabel] != "" || slices.ContainsFunc(digests, isOfDeployment)
		pulledByDigest := len(tags) == 0 && len(digests) > 0
		if !ours || !pulledByDigest || used[i.ID] {
			continue
		}
		kept := false
		for _, name := range digests {
			// The loop does not end early, because the runner's registry notes each digest that it is asked about.
			_, digest, _ := strings.Cut(name, "@")
			if keep(digest) {
				kept = true
			}
		}
		if !kept {
			_, err := e.Images.Remove(ctx, digests)
			failures = append(failures, err)
		}
	}
	return errors.Join(failures...)
}

// ListedImage is an image of the engine.
type ListedImage struct {
	ID            string
	Tags, Digests []string // its names of both kinds
	Labels        map[string]string
	InUse         bool // a container has it
}

// List returns all images.
func (s ImageStore) List(ctx context.Context) ([]ListedImage, error) {
	images, containers, err := s.listAll(ctx)
	used := usedImages(containers)
	var all []ListedImage
	for _, i := range images {
		tags, digests := namesOf(i)
		all = append(all, ListedImage{ID: i.ID, Tags: tags, Digests: digests, Labels: i.Labels, InUse: used[i.ID]})
	}
	return all, err
}

// listAll returns all images and all containers, including the containers of services.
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
		used[familiarName(c.Image)] = true
		used[c.ImageID] = true
	}
	return used
}

// namesOf returns an image's names with a tag, and its names with a digest. Containerd's image store lists both kinds
// in RepoTags and only one name in RepoDigests, and engines before release 24 list placeholders.
func namesOf(i imagetypes.Summary) (tags, digests []string) {
	for _, listed := range slices.Concat(i.RepoTags, i.RepoDigests) {
		name := familiarName(listed)
		isPlaceholder := strings.HasPrefix(name, "<none>") || strings.HasPrefix(name, "sha256:")
		if isPlaceholder || slices.Contains(digests, name) {
			continue
		}
		if strings.Contains(name, "@") {
			digests = append(digests, name)
		} else {
			tags = append(tags, name)
		}
	}
	return tags, digests
}

// familiarName removes the registry that Podman adds to the name of an image that names no registry.
func familiarName(name string) string {
	for _, prefix := range []string{"docker.io/library/", "docker.io/", "localhost/"} {
		if short, ok := strings.CutPrefix(name, prefix); ok {
			return short
		}
	}
	return name
}

// repositoryOf returns the name of an image without tag and digest.
func repositoryOf(name string) string {
	name, _, _ = strings.Cut(familiarName(name), "@")
	return withoutTag(name)
}

// Remove removes these names of an image. The engine removes the image with its last name. It is no error if a
// container or another image still needs the image.
func (s ImageStore) Remove(ctx context.Context, names []string) (removed bool, err error) {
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
