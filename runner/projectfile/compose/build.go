package compose

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// builder returns the service whose build makes the image of this one, nil if there is none.
func (s *service) builder() *service {
	if s.config.Build != nil {
		return s
	}
	for _, name := range s.project.ServiceNames() {
		if other := s.serviceConfig(name); other.Build != nil && s.vars.value(other.Image) == s.vars.value(s.config.Image) {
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
		if policy := s.config.PullPolicy; policy != "" && policy != types.PullPolicyAlways {
			s.warn("pull_policy has no effect: each deployment pulls the image if it can", "pull_policy")
		}
		w.at = s.at("image")
		w.block(`use "docker-ref"`, func() { w.set("image", s.vars.expression(s.config.Image)) })
		return
	}
	w.at = builder.at("build")
	w.block(`use "docker"`, func() { builder.writeDockerBuild(w) })
}

func (s *service) writeDockerBuild(w *writer) {
	b := s.config.Build
	context, dockerfile := b.Context, b.Dockerfile
	if filepath.IsAbs(context) {
		dockerfile = absolute(context, cmp.Or(dockerfile, "Dockerfile"))
		s.needs[context], s.needs[dockerfile] = true, true
		if context, dockerfile = s.relative(context), s.relative(dockerfile); filepath.IsLocal(context) && context != "." {
			context = "./" + context
		}
	} else if withPassword.MatchString(context) || s.vars.hide(context) != context {
		s.refuse("the URL of the context has a secret: clone the repository, and name its directory", "build", "context")
		context = "."
	}
	w.text("context", context)
	if filepath.Clean(dockerfile) != filepath.Join(context, "Dockerfile") {
		w.text("dockerfile", dockerfile)
	}
	if b.Target != "" {
		w.set("target", s.vars.expression(b.Target))
	}
	w.text("platform", cmp.Or(s.config.Platform, strings.Join(b.Platforms, ",")))
	w.text("network", b.Network)
	w.flag("no_cache", b.NoCache)
	w.set("cache_from", list(b.CacheFrom, quote))
	w.set("cache_to", list(b.CacheTo, quote))
	w.set("extra_hosts", list(slices.Sorted(slices.Values(b.ExtraHosts.AsList(":"))), quote))
	var agents []string
	for _, key := range b.SSH {
		agents = append(agents, strings.TrimSuffix(key.ID+"="+key.Path, "="))
	}
	w.set("ssh", list(slices.Sorted(slices.Values(agents)), quote))
	w.set("build_args", object(s.expressions(b.Args)))
	secrets := map[string]string{}
	for _, secret := range b.Secrets {
		if content := s.content(types.FileObjectConfig(s.project.Secrets[secret.Source]), "build", "secrets", "~"+secret.Source); content != "" {
			secrets[cmp.Or(secret.Target, secret.Source)] = content
		}
	}
	w.set("secrets", object(secrets))
}
