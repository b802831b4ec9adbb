package pack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// fromBuilder stands for all groups of the builder in a list of buildpacks.
const fromBuilder = "from=builder"

// order is the content of order.toml: the first group whose buildpacks detect the app builds it.
type order []group

type group struct {
	Group []reference `toml:"group"`
}

// reference names a buildpack.
type reference struct {
	ID       string `toml:"id"`
	Version  string `toml:"version"`
	Optional bool   `toml:"optional,omitempty"`
}

// finder finds buildpacks by the forms that the pack CLI accepts.
type finder struct {
	app     plugin.App
	engine  *engine
	builder *builderImage
	dir     string // the app's directory, to which the paths of buildpacks are relative
	index   string // see Builder.Index
}

// findAll finds the buildpacks of a list, and returns them with the order that runs them. For an empty list the order
// is nil, so that the builder's own order applies.
func (f finder) findAll(ctx context.Context, sources []source) (order, []buildpack, error) {
	if len(sources) == 0 {
		return nil, nil, nil
	}
	// There is a single group, until fromBuilder turns it into one group for each group of the builder.
	groups := order{{}}
	expanded := false
	var all []buildpack
	for _, s := range sources {
		if s.URI == fromBuilder {
			ofBuilder, err := f.builder.order()
			if expanded {
				err = errors.New("it can be listed only once")
			}
			if err != nil {
				return nil, nil, errs.New(errs.Invalid, `use "pack": %s: %w`, fromBuilder, err)
			}
			for i := range ofBuilder {
				ofBuilder[i].Group = slices.Concat(groups[0].Group, ofBuilder[i].Group)
			}
			expanded = true
			if len(ofBuilder) > 0 {
				groups = ofBuilder
			}
			continue
		}
		found, err := f.find(ctx, s)
		if err != nil {
			return nil, nil, errs.New(errs.Invalid,
				`use "pack": buildpack %q: %w`, withoutSecrets(cmp.Or(s.URI, s.ID)), err)
		}
		all = append(all, found)
		for i := range groups {
			groups[i].Group = append(groups[i].Group, found.reference)
		}
	}
	return groups, all, nil
}

func (f finder) find(ctx context.Context, s source) (buildpack, error) {
	switch {
	case s.Script.Inline != "":
		return inline(s)
	case s.URI != "":
		return f.byURI(ctx, s.URI)
	case s.ID != "":
		return f.byID(ctx, s.ID+"@"+s.Version)
	}
	return buildpack{}, errors.New("it needs an ID, a URI or a script")
}

func (f finder) byURI(ctx context.Context, uri string) (buildpack, error) {
	for _, prefix := range []string{"urn:cnb:builder:", fromBuilder + ":"} {
		if id, ok := strings.CutPrefix(uri, prefix); ok {
			if found, ok := f.builder.find(splitID(id)); ok {
				return buildpack{reference: found}, nil
			}
			return buildpack{}, fmt.Errorf("builder %s has only %s", f.builder.name, f.builder.ids())
		}
	}
	if id, ok := strings.CutPrefix(uri, "urn:cnb:registry:"); ok {
		return f.inRegistry(ctx, id)
	}
	scheme, rest, _ := strings.Cut(uri, ":/")
	switch scheme {
	case "docker":
		return f.inImage(ctx, strings.TrimLeft(rest, "/"))
	case "http", "https":
		return download(ctx, uri)
	case "file":
		return f.inPath(strings.TrimPrefix(rest, "/"))
	}
	if _, err := os.Stat(f.path(uri)); err == nil || strings.HasPrefix(uri, ".") || filepath.IsAbs(uri) {
		return f.inPath(uri)
	}
	return f.byID(ctx, uri)
}

// byID finds "id" or "id@version" in the builder, or else in the buildpack registry. A text that cannot be an ID in
// that registry is taken as the name of an image.
func (f finder) byID(ctx context.Context, text string) (buildpack, error) {
	id, version := splitID(text)
	if found, ok := f.builder.find(id, version); ok {
		return buildpack{reference: found}, nil
	}
	isImageName := !registryID.MatchString(id) && strings.ContainsAny(id, "/:")
	hasDigest := strings.Contains(version, ":")
	if isImageName || hasDigest {
		return f.inImage(ctx, strings.TrimSuffix(text, "@"))
	}
	found, err := f.inRegistry(ctx, text)
	if err != nil {
		err = fmt.Errorf("%w; builder %s has %s", err, f.builder.name, f.builder.ids())
	}
	return found, err
}

// splitID splits "id@version". The version is empty if the newest one is meant.
func splitID(text string) (id, version string) {
	id, version, _ = strings.Cut(text, "@")
	if version == "latest" {
		version = ""
	}
	return id, version
}

func (f finder) inPath(name string) (buildpack, error) {
	path := f.path(name)
	if err := f.app.ConfinePath(&path); err != nil {
		return buildpack{}, err
	}
	return inPath(path)
}

func (f finder) path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(f.dir, name)
}

func (f finder) inRegistry(ctx context.Context, text string) (buildpack, error) {
	id, version := splitID(text)
	name, err := lookUp(ctx, cmp.Or(f.index, publicIndex), id, version)
	if err != nil {
		return buildpack{}, fmt.Errorf("look it up in the buildpack registry: %w", err)
	}
	return f.inImage(ctx, name)
}

// inImage returns the main buildpack of a buildpack package, which is an image that also has the buildpacks on which
// the main one depends.
func (f finder) inImage(ctx context.Context, name string) (buildpack, error) {
	found, err := f.engine.provide(ctx, name, f.builder.engineImage)
	if err != nil {
		return buildpack{}, err
	}
	b := buildpack{image: found}
	if err := found.decodeLabel("io.buildpacks.buildpackage.metadata", &b.reference); err != nil {
		return buildpack{}, fmt.Errorf("image %s is not a buildpack: %w", name, err)
	}
	return b, nil
}
