package dockerfile

import (
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/runner/engine"
)

// inlineCache is the cache that is part of the image. Every engine with BuildKit can write it.
const inlineCache = "type=inline"

// check returns an error for values that no engine accepts.
func (b *Body) check() error {
	if !slices.Contains([]string{"", "default", "host", "none"}, b.Network) {
		return errs.New(errs.Invalid, `use "docker": network must be "default", "host" or "none", not %q`, b.Network)
	}
	for _, entry := range b.ExtraHosts {
		if !engine.IsExtraHost(entry) {
			return errs.New(errs.Invalid,
				`use "docker": extra_hosts: %q is not of the form "db.internal:10.0.0.5"`, entry)
		}
	}
	if slices.Contains(slices.Concat(b.SSH, b.CacheFrom, b.CacheTo), "") {
		return errs.New(errs.Invalid, `use "docker": ssh, cache_from and cache_to cannot have empty items`)
	}
	return nil
}

// checkEngine returns an error if the body asks for something that this kind of engine cannot do.
func (b *Body) checkEngine(flavor engine.Flavor) error {
	needsBuildKit := len(b.Secrets)+len(b.SSH)+len(b.CacheFrom)+len(b.CacheTo) > 0
	if flavor.Podman && needsBuildKit {
		return errs.New(errs.Invalid, `use "docker": secrets, ssh, cache_from and cache_to need BuildKit, `+
			`which Podman lacks: remove them, or run "podman build" with use "exec"`)
	}
	if flavor.Containerd {
		return nil
	}
	const remedy = `needs containerd's image store: ` +
		`set "features": {"containerd-snapshotter": true} in the engine's daemon.json`
	if slices.ContainsFunc(b.CacheTo, func(cache string) bool { return !isInline(cache) }) {
		return errs.New(errs.Invalid, `use "docker": this cache_to %s, or use %q`, remedy, inlineCache)
	}
	if !flavor.Podman && strings.Contains(b.Platform, ",") {
		return errs.New(errs.Invalid, `use "docker": more than one platform %s`, remedy)
	}
	return nil
}

func isInline(cache string) bool { return slices.Contains(strings.Split(cache, ","), inlineCache) }

// cacheArguments returns the arguments for caches. Where possible they have a form that the CLI knows without its
// plugin buildx.
func (b *Body) cacheArguments() (args []string) {
	for _, cache := range b.CacheFrom {
		if image, ok := strings.CutPrefix(cache, "type=registry,ref="); ok && !strings.Contains(image, ",") {
			cache = image
		}
		args = append(args, "--cache-from="+cache)
	}
	for _, cache := range b.CacheTo {
		if isInline(cache) {
			args = append(args, "--build-arg=BUILDKIT_INLINE_CACHE=1")
		} else {
			args = append(args, "--cache-to="+cache)
		}
	}
	return args
}

// needsBuildx reports whether the CLI understands an argument from cacheArguments only with its plugin buildx.
func needsBuildx(arg string) bool {
	if from, ok := strings.CutPrefix(arg, "--cache-from="); ok {
		return strings.Contains(from, "=") // Without buildx, the CLI takes only the names of images.
	}
	return strings.HasPrefix(arg, "--cache-to=")
}
