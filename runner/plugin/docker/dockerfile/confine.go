package dockerfile

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/runner/plugin"
)

// imageCache matches the caches that are images. All others need the runner's files or environment.
var imageCache = regexp.MustCompile(`^(type=registry,ref=)?[^=,]+$`)

func isRunners(cache string) bool { return !imageCache.MatchString(cache) }

// Confine implements plugin.Confinable.
func (b *Body) Confine(app plugin.App) error {
	p := app.Preview
	plugin.LeaveOut(p, "ssh", &b.SSH)
	plugin.LeaveOut(p, "cache_to", &b.CacheTo)
	if b.Network == "host" {
		plugin.LeaveOut(p, "the machine's network in its build", &b.Network)
	}
	if slices.ContainsFunc(b.CacheFrom, isRunners) {
		p.Warn("takes only images from cache_from")
		b.CacheFrom = slices.DeleteFunc(b.CacheFrom, isRunners)
	}
	return b.isolate(app, "previews-"+app.Project)
}

// Admit implements plugin.Confinable.
func (b *Body) Admit(app plugin.App) error {
	if b.Network == "host" && app.Forbids(allowance.MachineAddresses) {
		return app.Refuse(allowance.MachineAddresses, "the machine's network in a build")
	}
	isExported := func(cache string) bool { return !isInline(cache) && isRunners(cache) }
	switch {
	case !app.Forbids(allowance.RunnerUser) || b.isolated:
		return nil
	case len(b.SSH) > 0:
		return app.Refuse(allowance.RunnerUser, "the runner's SSH keys")
	case slices.ContainsFunc(b.CacheFrom, isRunners) || slices.ContainsFunc(b.CacheTo, isExported):
		return app.Refuse(allowance.RunnerUser, "other caches than images")
	}
	return b.isolate(app, "limited/"+app.Project+"/"+app.Workspace)
}

// isolate keeps a build from the runner's files, and from the cache mounts outside of a namespace.
func (b *Body) isolate(app plugin.App, namespace string) error {
	b.isolated = true
	// The Docker CLI would read the rest of such a name as further options, such as the path of a secret's file.
	for _, values := range []map[string]string{b.Secrets, b.BuildArgs} {
		for name := range values {
			if strings.ContainsAny(name, ",=\"\r\n") {
				return errs.New(errs.Invalid, `use "docker": %q cannot name a secret or an argument: rename it`, name)
			}
		}
	}
	if b.BuildArgs == nil {
		b.BuildArgs = map[string]string{}
	}
	// Without it, "RUN --mount=type=cache" would write to the caches from which production is built.
	b.BuildArgs["BUILDKIT_CACHE_MOUNT_NS"] = namespace
	return b.confineFiles(app)
}

// confineFiles refuses a context or a Dockerfile that is neither in the repository nor public.
func (b *Body) confineFiles(app plugin.App) error {
	scheme, _, _ := strings.Cut(b.Context, "//")
	// The Docker CLI prefers a directory that is named like the URL.
	if (scheme == "https:" || scheme == "http:") && !mayExist(filepath.Join(app.Dir, scheme)) {
		if b.Dockerfile != "" && !filepath.IsLocal(b.Dockerfile) {
			return errs.New(errs.Invalid, `use "docker": in a confined job, dockerfile must be a path in the context`)
		}
		return app.ConfinePath(&b.Dockerfile)
	}
	if notAPath.MatchString(b.Context) || notAPath.MatchString(b.Dockerfile) {
		if app.Preview == nil {
			return app.Refuse(allowance.RunnerUser, "a context that needs the runner's SSH keys")
		}
		return errs.New(errs.PermissionDenied, `use "docker": a preview cannot use the runner's SSH keys: `+
			"give the context as a directory, or as a URL with https://")
	}
	// Absolute paths cannot be taken for options, and mean the same if the app's directory is a link.
	context, dockerfiles := b.localFiles(app.Dir)
	b.Context = context
	if b.Dockerfile != "" {
		b.Dockerfile = dockerfiles[max(slices.IndexFunc(dockerfiles, mayExist), 0)]
		// A frontend of BuildKit can read all of the directory around the Dockerfile.
		around := filepath.Dir(filepath.Clean(b.Dockerfile))
		return cmp.Or(app.ConfinePath(&b.Context), app.ConfinePath(&b.Dockerfile), app.ConfinePath(&around))
	}
	err := app.ConfinePath(&b.Context)
	for _, path := range dockerfiles {
		err = cmp.Or(err, app.ConfinePath(&path))
	}
	return err
}
