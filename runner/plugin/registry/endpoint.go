package registry

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"waypoint/errs"
)

// settingsTimeout is how long an engine may take to report its settings.
const settingsTimeout = 10 * time.Second

// Settings are a Docker engine's settings for registries.
type Settings struct {
	// Mirrors are the URLs of Docker Hub's mirrors, in the order in which they are tried.
	Mirrors []string
	// InsecureHosts are the registries that need no verified TLS, as "host" or "host:port" in the names of images.
	InsecureHosts []string
	// InsecureNetworks are the networks whose registries need no verified TLS.
	InsecureNetworks []netip.Prefix
}

// SettingsReader is a Docker engine. This package applies the engine's settings, so that it reaches the same
// registries as the engine does.
type SettingsReader interface {
	RegistrySettings(ctx context.Context) (Settings, error)
}

// insecure reports whether the engine uses a registry without verified TLS.
func (s Settings) insecure(ctx context.Context, registry string) bool {
	if slices.Contains(s.InsecureHosts, registry) {
		return true
	}
	// Engines always list the loopback networks. These count only for a registry that is named by its address:
	// otherwise whoever answers DNS queries could switch off TLS by answering with a loopback address.
	networks := slices.Clone(s.InsecureNetworks)
	if _, err := netip.ParseAddr(hostname(registry)); err != nil {
		networks = slices.DeleteFunc(networks, func(p netip.Prefix) bool { return p.Addr().IsLoopback() })
	}
	if len(networks) == 0 || registry == name.DefaultRegistry {
		return false
	}
	for _, addr := range resolve(ctx, registry) {
		if slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(addr) }) {
			return true
		}
	}
	return false
}

// access has a project's settings for reaching an image's registry.
type access struct {
	login    string         // the result of encodeLogin; empty for the runner's logins
	insecure bool           // whether the project file allows HTTP and any certificate
	engine   SettingsReader // may be nil
}

// endpoint is a server that has an image: its registry, or a mirror.
type endpoint struct {
	registry string // "host" or "host:port"
	prefix   string // the part of the server's paths before "/v2/"
	login    string // the result of encodeLogin; empty for the runner's logins
	plain    bool   // whether HTTP may be used
	insecure bool   // whether HTTP may be used and certificates are not verified
}

// endpoints returns the registry of an image, and its mirrors.
func (a access) endpoints(ctx context.Context, ref name.Reference) (origin endpoint, mirrors []endpoint) {
	registry := ref.Context().RegistryStr()
	var settings Settings
	// A registry on this machine may use HTTP whatever the settings say.
	host := hostname(registry)
	if a.engine != nil && host != "127.0.0.1" && host != "localhost" {
		limited, cancel := context.WithTimeout(ctx, settingsTimeout)
		defer cancel()
		// An error is ignored, because a runner need not have an engine.
		settings, _ = a.engine.RegistrySettings(limited)
	}
	origin = endpoint{registry: registry, login: a.login, insecure: a.insecure || settings.insecure(ctx, registry)}
	if registry != name.DefaultRegistry {
		return origin, nil
	}
	for _, mirror := range settings.Mirrors {
		if u, err := url.Parse(mirror); err == nil && u.Host != "" {
			// The login for Docker Hub is not for its mirrors.
			mirrors = append(mirrors, endpoint{
				registry: u.Host,
				prefix:   strings.TrimSuffix(strings.TrimSuffix(u.Path, "/"), "/v2"),
				plain:    u.Scheme == "http",
				insecure: settings.insecure(ctx, u.Host),
			})
		}
	}
	return origin, mirrors
}

// get fetches the manifest of an image or of an index. For an index, the platform selects the image. As in Docker
// engines, the first mirror that has the image takes the place of the registry.
func (a access) get(ctx context.Context, ref name.Reference, platform v1.Platform) (*remote.Descriptor, error) {
	origin, mirrors := a.endpoints(ctx, ref)
	var tried strings.Builder
	for _, mirror := range mirrors {
		found, err := mirror.get(ctx, ref, platform)
		if err == nil {
			return found, nil
		}
		fmt.Fprintf(&tried, "\nmirror %s: %s", mirror.registry, readable(err))
	}
	found, err := origin.get(ctx, ref, platform)
	if err != nil {
		err = explain(ctx, "find image", ref, err)
		return nil, errs.New(errs.KindOf(err), "%w%s", err, tried.String())
	}
	return found, nil
}

func (e endpoint) get(ctx context.Context, ref name.Reference, platform v1.Platform) (*remote.Descriptor, error) {
	ref, options, err := e.open(ctx, ref, e.transport())
	if err != nil {
		return nil, err
	}
	return remote.Get(ref, append(options, remote.WithPlatform(platform))...)
}

// open returns the name that an image has at the endpoint, and the options for the library.
func (e endpoint) open(
	ctx context.Context, ref name.Reference, through http.RoundTripper,
) (name.Reference, []remote.Option, error) {
	login, err := logIn(ctx, e.login)
	if err != nil {
		return nil, nil, err
	}
	var options []name.Option
	if e.plain || e.insecure {
		options = append(options, name.Insecure)
	}
	registry, err := name.NewRegistry(e.registry, options...)
	if err != nil {
		return nil, nil, err
	}
	repository := registry.Repo(ref.Context().RepositoryStr())
	var atEndpoint name.Reference = repository.Tag(ref.Identifier())
	if _, pinned := ref.(name.Digest); pinned {
		atEndpoint = repository.Digest(ref.Identifier())
	}
	return atEndpoint, []remote.Option{login, remote.WithContext(ctx), remote.WithTransport(through)}, nil
}

// transport returns the HTTP transport for the endpoint, and for the servers to which the endpoint refers.
func (e endpoint) transport() http.RoundTripper { return headErrors{e.guarded()} }

// guarded is like transport, but never repeats a HEAD request with GET.
func (e endpoint) guarded() http.RoundTripper {
	var t http.RoundTripper = &privateHosts{registry: e.registry, next: newGuard(e.registry, e.insecure, checkAddr)}
	if e.prefix != "" {
		t = &prefixed{e, t}
	}
	return t
}

// prefixed is the transport for a mirror whose URL has a path. It adds the path, because the library knows only hosts.
type prefixed struct {
	endpoint
	next http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (p *prefixed) RoundTrip(req *http.Request) (*http.Response, error) {
	// A request that follows a redirect already has the path that the mirror wants.
	if req.Response == nil && req.URL.Host == p.registry && strings.HasPrefix(req.URL.Path, "/v2/") {
		req = req.Clone(req.Context())
		req.URL.Path = p.prefix + req.URL.Path
	}
	return p.next.RoundTrip(req)
}

// hostname returns a host without its port and brackets.
func hostname(host string) string { return (&url.URL{Host: host}).Hostname() }

// resolve returns the addresses of a host, which may have a port. It returns none if the lookup fails.
func resolve(ctx context.Context, host string) []netip.Addr {
	list, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", hostname(host))
	for i := range list {
		list[i] = list[i].Unmap()
	}
	return list
}
