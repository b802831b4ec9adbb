package registry

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"waypoint/runner/plugin"
)

// lookupTimeout is how long one server may take for one question, unless the question has a timeout.
const lookupTimeout = 2 * time.Minute

// Lookup asks registries about tags, and asks each question once. It is not safe for concurrent use.
type Lookup struct {
	Engine SettingsReader // may be nil

	answers map[question]answer
	refused sync.Map // see rateLimited
}

// Query names a tag, and says how to reach its registry.
type Query struct {
	Image  string            // such as "nginx:1.27"
	Login  string            // as in plugin.Image; empty for the runner's logins
	Values map[string]string // those of the image's artifact; may be nil
}

// question has all on which an answer depends, so that no app learns what only another one's login may see.
type question struct {
	what, subject, login    string
	insecure, runnersLogins bool
	timeout                 time.Duration
}

type answer struct {
	values []string
	err    error
}

// request gets an answer from one server.
type request func(context.Context, *remote.Puller, name.Reference) ([]string, error)

// Digest returns the digest that a tag has now, which may be that of an index. It sends a HEAD request, which Docker
// Hub does not count as a pull. If the answer has no digest, it sends a GET request.
func (l *Lookup) Digest(ctx context.Context, q Query) (string, error) {
	ref, err := parse("docker-pull", q.Image)
	if err != nil {
		return "", err
	}
	digests, err := l.ask(ctx, q, question{what: "look up", subject: ref.Name()}, ref, headDigest)
	if err != nil {
		return "", err
	}
	return digests[0], nil
}

// SameBuild reports whether two digests in an image's repository are known to give this machine the same image. The
// digest of an index changes with the image of any platform. SameBuild reads manifests, which may count as pulls.
func (l *Lookup) SameBuild(ctx context.Context, q Query, a, b string) bool {
	resolve := func(digest string) []string {
		ref, err := parse("docker-pull", join(q.Image, "", digest))
		if err != nil {
			return nil
		}
		// An error is ignored, because registries delete old builds.
		found, _ := l.ask(ctx, q, question{what: "read", subject: ref.Name()}, ref, platformDigest)
		return found
	}
	first := resolve(a)
	return first != nil && slices.Equal(first, resolve(b))
}

// ask returns the answer of the first mirror that has one, or else that of the registry, as a pull does.
func (l *Lookup) ask(ctx context.Context, q Query, key question, ref name.Reference, send request) ([]string, error) {
	key.login = q.Login
	key.insecure = q.Values[insecureValue] == "true"
	key.runnersLogins = plugin.CheckLogins(ctx) == nil
	got, isKnown := l.answers[key]
	if isKnown {
		return got.values, got.err
	}
	origin, mirrors := access{login: key.login, insecure: key.insecure, engine: l.Engine}.endpoints(ctx, ref)
	for _, server := range append(mirrors, origin) {
		got.values, got.err = l.askServer(ctx, server, ref, send, cmp.Or(key.timeout, lookupTimeout))
		if got.err == nil {
			break
		}
		got.err = explain(ctx, key.what, ref, got.err)
	}
	if l.answers == nil {
		l.answers = map[question]answer{}
	}
	l.answers[key] = got
	return got.values, got.err
}

func (l *Lookup) askServer(
	ctx context.Context, server endpoint, ref name.Reference, send request, timeout time.Duration,
) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ref, options, err := server.open(ctx, ref, rateLimited{next: server.guarded(), refused: &l.refused})
	if err != nil {
		return nil, err
	}
	platform := remote.WithPlatform(v1.Platform{OS: "linux", Architecture: runtime.GOARCH})
	puller, err := remote.NewPuller(append(options, platform)...)
	if err != nil {
		return nil, err
	}
	return send(ctx, puller, ref)
}

func headDigest(ctx context.Context, puller *remote.Puller, ref name.Reference) ([]string, error) {
	head, err := puller.Head(ctx, ref)
	if err == nil {
		return []string{head.Digest.String()}, nil
	}
	_, hasNoAnswer := errors.AsType[*url.Error](err)
	if hasNoAnswer || statusOf(err) == http.StatusNotFound || statusOf(err) == http.StatusUnauthorized {
		return nil, err
	}
	// Some registries and proxies leave out the header with the digest, or refuse the method.
	found, err := puller.Get(ctx, ref)
	if err != nil {
		return nil, err
	}
	return []string{found.Digest.String()}, nil
}

func platformDigest(ctx context.Context, puller *remote.Puller, ref name.Reference) ([]string, error) {
	found, err := puller.Get(ctx, ref)
	if err != nil {
		return nil, err
	}
	single, err := found.Image()
	if err != nil {
		return nil, err
	}
	digest, err := single.Digest()
	if err != nil {
		return nil, err
	}
	return []string{digest.String()}, nil
}
