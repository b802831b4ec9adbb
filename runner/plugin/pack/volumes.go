package pack

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"waypoint/errs"
)

const cleanUpTimeout = time.Minute

// volumePrefix begins the names of the volumes that builds share: those of one app and workspace with the
// same builder.
func (b *build) volumePrefix() string {
	text := fmt.Appendf(nil, "%q %q %v", b.engine.buildID, b.builder.name, b.builder.user)
	if b.app.Generation > 0 {
		// The layers of a destroyed project that had the same name must not be used.
		text = fmt.Appendf(text, " %d", b.app.Generation)
	}
	if b.app.WorkspaceGeneration > 0 {
		text = fmt.Appendf(text, " workspace %d", b.app.WorkspaceGeneration)
	}
	key := sha256.Sum256(text)
	return fmt.Sprintf("waypoint-pack-%x-", key[:8])
}

// cacheVolume returns the name of the volume with the layers that buildpacks cache, such as compilers and downloads.
func (b *build) cacheVolume() string { return b.volumePrefix() + "cache" }

// imageVolume returns the name of the volume with the layout of the image that has this tag. The next build takes
// unchanged layers from that volume.
func (b *build) imageVolume(tag string) string { return b.volumePrefix() + tag }

// mounts creates the creator's volumes. Those without a name are removed with its container.
func (b *build) mounts(ctx context.Context) ([]mount.Mount, error) {
	all := []mount.Mount{
		{Target: appDir},
		{Target: layersDir},
		{Source: b.cacheVolume(), Target: cacheDir},
		{Source: b.imageVolume(b.tag), Target: newLayout},
	}
	if previous, _ := b.volumes(ctx); previous != "" {
		all = append(all, mount.Mount{Source: previous, Target: previousLayout, ReadOnly: true})
	}
	for i, m := range all {
		all[i].Type = mount.TypeVolume
		all[i].VolumeOptions = &mount.VolumeOptions{NoCopy: true}
		if m.Source == "" {
			continue
		}
		// If the machine service prunes the volume before the container exists, the engine creates it again.
		all[i].VolumeOptions.Labels = b.engine.labels()
		options := client.VolumeCreateOptions{Name: m.Source, Labels: b.engine.labels()}
		if _, err := b.engine.VolumeCreate(ctx, options); err != nil {
			return nil, errs.New(errs.Unavailable, "create volume %s: %w", m.Source, err)
		}
	}
	return all, nil
}

func (b *build) labeled() client.Filters {
	return client.Filters{}.Add("label", Label+"="+b.engine.buildID)
}

// volumes returns the volume with the newest image, if there is one, and all volumes of the app's builds.
// Only a layout that the engine has loaded is known to be complete.
func (b *build) volumes(ctx context.Context) (newest string, all []string) {
	found, err := b.engine.VolumeList(ctx, client.VolumeListOptions{Filters: b.labeled()})
	if err != nil {
		fmt.Fprintf(b.output, "list the volumes of builds: %v\n", err)
	}
	for _, v := range found.Items {
		all = append(all, v.Name)
	}
	slices.Sort(all) // Tags begin with the time of the build, so the newest volume comes last.
	for _, name := range all {
		if tag, ok := strings.CutPrefix(name, b.volumePrefix()); ok && name != b.cacheVolume() {
			if _, err := b.engine.ImageInspect(ctx, b.imageName(tag)); err == nil {
				newest = name
			}
		}
	}
	return newest, all
}

// cleanUp removes the containers and volumes of the app's builds. Removing them is safe because an app has one build at
// a time. If keep is true, the volumes with the cache and the newest image stay. cleanUp works even if ctx has ended.
// What it fails to remove is tried again by the next build.
func (b *build) cleanUp(ctx context.Context, keep bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpTimeout)
	defer cancel()
	report := func(err error) {
		if err != nil && !errdefs.IsNotFound(err) {
			fmt.Fprintf(b.output, "clean up after the build: %v\n", err)
		}
	}
	containers, err := b.engine.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: b.labeled()})
	report(err)
	for _, c := range containers.Items {
		_, err := b.engine.ContainerRemove(ctx, c.ID, client.ContainerRemoveOptions{RemoveVolumes: true, Force: true})
		report(err)
	}
	newest, all := b.volumes(ctx)
	for _, name := range all {
		isReusable := name == newest || name == b.cacheVolume()
		if !keep || !isReusable {
			_, err := b.engine.VolumeRemove(ctx, name, client.VolumeRemoveOptions{})
			report(err)
		}
	}
}
