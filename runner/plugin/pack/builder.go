package pack

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"waypoint/errs"
)

const (
	// bridgeLifecycle is the only line of the lifecycle that writes OCI layouts and still runs the buildpacks
	// of older builders, down to Buildpack API 0.2.
	bridgeLifecycle = "buildpacksio/lifecycle:0.17.7"
	bridgeAPI       = "0.12"
)

// platformAPIs returns the versions of the Platform API that this package speaks, the newest first.
// Version 0.12 has introduced OCI layouts.
func platformAPIs() []string { return []string{"0.15", "0.14", "0.13", "0.12"} }

// builderImage is an image with buildpacks and the lifecycle that runs them.
type builderImage struct {
	*engineImage
	builderMetadata
	user user
	// api is the version of the Platform API that is used with the lifecycle.
	api string
	// lifecycle is an image whose lifecycle replaces that of the builder. It is nil if the builder's is new enough.
	lifecycle *engineImage
}

// builderMetadata is the label io.buildpacks.builder.metadata.
type builderMetadata struct {
	Buildpacks []reference
	Images     []runImageNames
	Stack      struct{ RunImage runImageNames } // the run image of builders from before Platform API 0.12
	Lifecycle  struct {
		APIs struct {
			Platform struct{ Supported, Deprecated []string }
		}
	}
}

type runImageNames struct {
	Image   string
	Mirrors []string
}

// builder provides a builder image, and a lifecycle for it.
func (e *engine) builder(ctx context.Context, name string) (*builderImage, error) {
	found, err := e.provide(ctx, name, nil)
	if err != nil {
		return nil, err
	}
	b := &builderImage{engineImage: found}
	err = b.decodeLabel("io.buildpacks.builder.metadata", &b.builderMetadata)
	if err == nil {
		b.user, err = userIn(b.Config.Env)
	}
	if err != nil {
		return nil, errs.New(errs.Invalid, `use "pack": %s is not a builder of buildpacks: %w; `+
			`set builder to one such as %s`, name, err, defaultBuilder)
	}
	apis := b.Lifecycle.APIs.Platform
	if b.api, err = negotiate(slices.Concat(apis.Supported, apis.Deprecated)); err != nil {
		return nil, errs.New(errs.Invalid,
			`use "pack": builder %s: %w; use an older tag of it, or a newer Waypoint`, name, err)
	}
	if b.api == "" {
		fmt.Fprintf(e.output, "builder %s is outdated: %s replaces its lifecycle\n", name, bridgeLifecycle)
		b.api = bridgeAPI
		b.lifecycle, err = e.provide(ctx, bridgeLifecycle, found)
	}
	return b, err
}

// negotiate returns the newest Platform API that both this package and a lifecycle speak. It returns "" if the
// lifecycle speaks only older versions.
func negotiate(theirs []string) (string, error) {
	ours := platformAPIs()
	for _, api := range ours {
		if slices.Contains(theirs, api) {
			return api, nil
		}
	}
	if slices.ContainsFunc(theirs, func(api string) bool { return compareVersions(api, ours[0]) > 0 }) {
		return "", fmt.Errorf("it speaks Platform API %s, and Waypoint %s",
			strings.Join(theirs, ", "), strings.Join(ours, ", "))
	}
	return "", nil
}

// userIn returns the user that the variables of a builder name.
func userIn(env []string) (user, error) {
	values := map[string]string{}
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		values[name] = value
	}
	uid, uidErr := strconv.ParseUint(values["CNB_USER_ID"], 10, 31)
	gid, gidErr := strconv.ParseUint(values["CNB_GROUP_ID"], 10, 31)
	if uidErr != nil || gidErr != nil {
		return user{}, errors.New("CNB_USER_ID and CNB_GROUP_ID are not numbers")
	}
	return user{int(uid), int(gid)}, nil
}

// runImages returns the names of the builder's run image. A mirror in the builder's own registry comes first.
func (b *builderImage) runImages() []string {
	run := b.Stack.RunImage
	if len(b.Images) > 0 {
		run = b.Images[0]
	}
	var sameRegistry, elsewhere []string
	for _, name := range slices.Concat([]string{run.Image}, run.Mirrors) {
		if host := registryOf(name); host != "" && host == registryOf(b.name) {
			sameRegistry = append(sameRegistry, name)
		} else if host != "" {
			elsewhere = append(elsewhere, name)
		}
	}
	return append(sameRegistry, elsewhere...)
}

// find returns the builder's buildpack with an ID and a version. If the version is empty, it returns the newest.
func (b *builderImage) find(id, version string) (found reference, ok bool) {
	for _, r := range b.Buildpacks {
		if r.ID != id {
			continue
		}
		isNewest := !ok || compareVersions(r.Version, found.Version) > 0
		if r.Version == version || (version == "" && isNewest) {
			found = r
			ok = true
		}
	}
	return found, ok
}

// order returns the groups of buildpacks that the builder tries.
func (b *builderImage) order() (order, error) {
	var groups order
	if err := b.decodeLabel("io.buildpacks.buildpack.order", &groups); err != nil {
		return nil, fmt.Errorf("read the order of builder %s: %w", b.name, err)
	}
	for _, g := range groups {
		for i, r := range g.Group {
			// The label may lack versions, but order.toml must have them.
			if found, ok := b.find(r.ID, r.Version); ok {
				g.Group[i].Version = found.Version
			}
		}
	}
	return groups, nil
}

// ids lists the builder's buildpacks for messages.
func (b *builderImage) ids() string {
	const maxListed = 30
	var ids []string
	for _, r := range b.Buildpacks {
		ids = append(ids, r.ID+"@"+r.Version)
	}
	slices.Sort(ids)
	if len(ids) > maxListed {
		ids = append(ids[:maxListed], fmt.Sprintf("%d more", len(ids)-maxListed))
	}
	if len(ids) == 0 {
		return "no buildpacks"
	}
	return strings.Join(ids, ", ")
}
