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
	if b.app.Generation > 0 { // the layers of a destroyed project of this name are not used
		text = fmt.Appendf(text, " %d", b.app.Generation)
	}
	key := sha256.Sum256(text)
	return fmt.Sprintf("waypoint-pack-%x-", key[:8])
}

// cacheVolume has the layers that buildpacks cache, such as compilers and downloads.
func (b *build) cacheVolume() string { return b.volumePrefix() + "cache" }

// imageVolume has the layout of the image with a tag. The next build takes unchanged layers from it.
func (b *build) imageVolume(tag string) string { return b.volumePrefix() + tag }

// mounts creates the creator's volumes. Those without a name are removed with its container.
func (b *build) mounts(ctx context.Context) ([]mount.Mount, error) {
	all := []mount.Mount{{Target: appDir}, {Target: layersDir}, {Source: b.cacheVolume(), Target: cacheDir}, {Source: b.imageVolume(b.tag), Target: newLayout}}
	if previous, _ := b.volumes(ctx); previous != "" {
		all = append(all, mount.Mount{Source: previous, Target: previousLayout, ReadOnly: true})
	}
	for i, m := range all {
		all[i].Type, all[i].VolumeOptions = mount.TypeVolume, &mount.VolumeOptions{NoCopy: true}
		if m.Source == "" {
			continue
		}
		if _, err := b.engine.VolumeCreate(ctx, client.VolumeCreateOptions{Name: m.Source, Labels: b.engine.labels()}); err != nil {
			return nil, errs.New(errs.Unavailable, "create volume %s: %w", m.Source, err)
		}
	}
	return all, nil
}

func (b *build) labeled() client.Filters {
	return client.Filters{}.Add("label", label+"="+b.engine.buildID)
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
	slices.Sort(all) // tags begin with the time of the build
	for _, name := range all {
		if tag, ok := strings.CutPrefix(name, b.volumePrefix()); ok && name != b.cacheVolume() {
			if _, err := b.engine.ImageInspect(ctx, b.imageName(tag)); err == nil {
				newest = name
			}
		}
	}
	return newest, all
}

// cleanUp removes the containers and volumes of the app's builds, of which there is one at a time. With
// keep, the cache and the newest image stay. Ctx may have ended. What fails is tried again next time.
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
		if !keep || name != newest && name != b.cacheVolume() {
			_, err := b.engine.VolumeRemove(ctx, name, client.VolumeRemoveOptions{})
			report(err)
		}
	}
}
