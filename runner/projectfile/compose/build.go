package compose

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"waypoint/internal/logins"
)

// followKey is a setting in the extension of a service, and an attribute of its builder.
const followKey = "follow"

// builder returns the service whose build makes the image that s runs, which may be s itself. It returns nil if the
// image is not built in this project.
func (s *service) builder() *service {
	if s.config.Build != nil {
		return s
	}
	for _, name := range s.project.ServiceNames() {
		other := s.serviceConfig(name)
		if other.Build != nil && s.vars.value(other.Image) == s.vars.value(s.config.Image) {
			return &service{translator: s.translator, config: other}
		}
	}
	return nil
}

func (s *service) writeBuild(w *writer) {
	builder := s.builder()
	if builder == nil {
		if s.config.Platform != "" {
			s.warn("platform has no effect without build: the engine pulls the image for its own", "platform")
		}
		w.at = s.at("image")
		w.block(`use "docker-ref"`, func() {
			w.set("image", s.vars.expression(s.config.Image))
			w.text("pull_policy", s.pullPolicy())
			if follow := s.setting(followKey); follow != nil {
				w.at = s.at(extension, followKey)
				w.set(followKey, s.scalar(follow))
			}
		})
		return
	}
	if s.setting(followKey) != nil {
		s.warn("follow has no effect, because the project builds this image", extension, followKey)
	}
	builds := []string{"", types.PullPolicyBuild, types.PullPolicyNever}
	if s.config.Image != "" && !slices.Contains(builds, s.vars.value(s.config.PullPolicy)) {
		s.warn("pull_policy has no effect, because the project builds this image: remove build to pull it", "pull_policy")
	}
	w.at = builder.at("build")
	w.block(`use "docker"`, func() { builder.writeDockerBuild(w) })
}

// pullPolicy returns the policy of a service whose image is not built.
func (s *service) pullPolicy() string {
	policy := s.vars.value(s.config.PullPolicy)
	switch policy {
	case types.PullPolicyIfNotPresent:
		return types.PullPolicyMissing
	case types.PullPolicyBuild:
		return types.PullPolicyNever
	case types.PullPolicyRefresh:
		return types.PullPolicyAlways // Docker Compose gives it a period of 0, whatever pull_refresh_after says.
	case "":
		if s.options.GuardsUpdates && (s.hasData() || s.isReadyMadeSite()) {
			return types.PullPolicyMissing
		}
	}
	return policy
}

// hasData reports whether the service writes to a volume or a directory, or is a database, whose image declares one.
func (s *service) hasData() bool {
	isForData := func(m mount) bool { return keepsData(m.config) && !strings.HasSuffix(m.config.Source, ".sock") }
	return slices.ContainsFunc(s.mounts(), isForData) || (s.isDatabase() && !s.isImage(caches))
}

// hasAnyData reports whether any service has data.
func (t *translator) hasAnyData() bool {
	return slices.ContainsFunc(t.project.ServiceNames(), func(name string) bool {
		return (&service{translator: t, config: t.serviceConfig(name)}).hasData()
	})
}

// isReadyMadeSite reports whether the project has data, and builds no image.
func (t *translator) isReadyMadeSite() bool {
	isBuilt := func(name string) bool { return t.serviceConfig(name).Build != nil }
	return !slices.ContainsFunc(t.project.ServiceNames(), isBuilt) && t.hasAnyData()
}

// buildPaths returns the context and the Dockerfile of the service's build, as the project file has them.
func (s *service) buildPaths() (context, dockerfile string) {
	context = s.config.Build.Context
	dockerfile = s.config.Build.Dockerfile
	// The library has made local paths absolute, so any other context is a URL.
	if !filepath.IsAbs(context) {
		if logins.IsSecret("", context) || s.vars.hide(context) != context {
			s.refuse("the URL of the context has a secret: clone the repository, and name its directory", "build",
				"context")
			return ".", dockerfile
		}
		return context, dockerfile
	}
	dockerfile = absolute(context, cmp.Or(dockerfile, "Dockerfile"))
	s.needs[context] = true
	s.needs[dockerfile] = true
	context = s.relative(context)
	if filepath.IsLocal(context) && context != "." {
		context = "./" + context
	}
	return context, s.relative(dockerfile)
}

// checkConfinedBuild refuses the settings with which a build of stored files would use the runner's keys or files.
func (s *service) checkConfinedBuild() {
	const refusal = "stored files may not use "
	build := s.config.Build
	if len(build.SSH) > 0 {
		s.refuse(refusal+"the runner's SSH keys: remove ssh, and pass a key as a secret of the build", "build", "ssh")
	}
	// For such a URL, Docker forwards the SSH agent by itself.
	if !filepath.IsAbs(build.Context) && !strings.HasPrefix(build.Context, "https://") &&
		!strings.HasPrefix(build.Context, "http://") {
		s.refuse(refusal+"the runner's SSH keys: give the context as a URL with https://", "build", "context")
	}
	const caches = refusal + "caches that need the runner's files or environment: use type=registry or type=inline"
	if slices.ContainsFunc(build.CacheFrom, isRunnersCache) {
		s.refuse(caches, "build", "cache_from")
	}
	if slices.ContainsFunc(build.CacheTo, isRunnersCache) {
		s.refuse(caches, "build", "cache_to")
	}
}

// isRunnersCache reports whether a cache is kept anywhere but in an image. Docker reads the text as a line of CSV.
func isRunnersCache(cache string) bool {
	for field := range strings.SplitSeq(strings.ToLower(cache), ",") {
		if strings.Contains(field, "type=") && field != "type=registry" && field != "type=inline" {
			return true
		}
	}
	return false
}

func (s *service) writeDockerBuild(w *writer) {
	if s.options.Confined {
		s.checkConfinedBuild()
	}
	build := s.config.Build
	context, dockerfile := s.buildPaths()
	w.text("context", context)
	if filepath.Clean(dockerfile) != filepath.Join(context, "Dockerfile") {
		w.text("dockerfile", dockerfile)
	}
	if build.Target != "" {
		w.set("target", s.vars.expression(build.Target))
	}
	w.text("platform", cmp.Or(s.config.Platform, strings.Join(build.Platforms, ",")))
	w.text("network", build.Network)
	w.flag("no_cache", build.NoCache)
	w.flag("pull", build.Pull)
	w.set("cache_from", list(build.CacheFrom, quote))
	w.set("cache_to", list(build.CacheTo, quote))
	w.set("extra_hosts", list(slices.Sorted(slices.Values(build.ExtraHosts.AsList(":"))), quote))
	var agents []string
	for _, key := range build.SSH {
		agents = append(agents, strings.TrimSuffix(key.ID+"="+key.Path, "="))
	}
	w.set("ssh", list(slices.Sorted(slices.Values(agents)), quote))
	w.set("build_args", s.listed(build.Args).expression())
	secrets := map[string]string{}
	for _, secret := range build.Secrets {
		definition := types.FileObjectConfig(s.project.Secrets[secret.Source])
		content := s.content(definition, "build", "secrets", "~"+secret.Source)
		if content != "" {
			secrets[cmp.Or(secret.Target, secret.Source)] = content
		}
	}
	w.set("secrets", object(secrets))
}
