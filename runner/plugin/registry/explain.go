package registry

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"regexp"
	"strings"
	"unicode"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"waypoint/errs"
	"waypoint/internal/outbound"
	"waypoint/internal/shorten"
	"waypoint/runner/plugin"
)

// maxErrorLength is how many characters of an error are shown: a proxy may answer with a whole page.
const maxErrorLength = 800

const (
	insecureRemedy = `add it to the Docker engine's insecure-registries, ` +
		`or set insecure = true in use "docker-pull" or the registry block`
	repositoryRemedy = "check the name, or create the repository in the registry first"
)

var (
	markup   = regexp.MustCompile(`(?s)<style.*?</style>|<script.*?</script>|<[/!?]?[a-zA-Z][^<>]*>`)
	urlQuery = regexp.MustCompile(`(https?://[^\s"?]+)\?[^\s"]*[^\s":]`)
)

// explain says what has failed with an image in a registry, in the registry's words, and what to do.
func explain(ctx context.Context, what string, ref name.Reference, err error) error {
	if _, own := errors.AsType[*errs.Error](err); own {
		return err
	}
	if ctx.Err() != nil {
		return errs.New(errs.Canceled, "%s %s: %w", what, ref, context.Cause(ctx))
	}
	kind, remedy := diagnose(err, ref.Context().RegistryStr())
	if remedy != "" {
		remedy = "; " + remedy
	}
	if refused, ok := errors.AsType[*transport.Error](err); ok && needsLogin(refused) {
		remedy = cmp.Or(plugin.LoginsHint(ctx, http.StatusText(refused.StatusCode)), remedy)
	}
	return errs.New(kind, "%s %s: %s%s", what, ref, readable(err), remedy)
}

func needsLogin(refused *transport.Error) bool {
	return refused.StatusCode == http.StatusUnauthorized || refused.StatusCode == http.StatusForbidden
}

// diagnose returns the kind of an error of the library, and what to do about it, if that is known.
func diagnose(err error, registry string) (errs.Kind, string) {
	if refused, ok := errors.AsType[*transport.Error](err); ok {
		switch status := refused.StatusCode; {
		case needsLogin(refused):
			return errs.Invalid, loginRemedy(registry)
		case status == http.StatusNotFound && refused.Request != nil && refused.Request.Method == http.MethodPost:
			return errs.Invalid, repositoryRemedy
		case status == http.StatusNotFound:
			return errs.Invalid, "not found: check image and tag"
		case status == http.StatusTooManyRequests:
			return errs.Unavailable, plugin.RateLimitRemedy
		case status/100 == 4 && status != http.StatusRequestTimeout:
			return errs.Invalid, ""
		}
		return errs.Unavailable, ""
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	text := err.Error()
	switch {
	case errors.Is(err, outbound.ErrMetadata):
		return errs.Invalid, ""
	case strings.Contains(text, "link-local"): // The library has no error type for addresses that it refuses.
		return errs.Invalid, "only a registry on a private network may refer to private addresses, " +
			"and none to link-local ones: give that server a DNS name"
	case untrusted:
		return errs.Invalid, "make the runner's operating system trust the certificate; " +
			"or, to skip the check, " + insecureRemedy
	case errors.Is(err, http.ErrSchemeMismatch) && !strings.Contains(text, `"http://`):
		// The server speaks HTTP, and the library has not tried that.
		return errs.Invalid, "for a registry without TLS, " + insecureRemedy
	}
	return errs.Unavailable, ""
}

// readable returns the text of an error as one line, without the queries of URLs, which may be signed.
func readable(err error) string {
	text := urlQuery.ReplaceAllString(err.Error(), "$1")
	text = markup.ReplaceAllString(strings.ReplaceAll(text, aliasSuffix, ""), " ")
	text = strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
	return shorten.Runes(text, maxErrorLength)
}

// headErrors is a transport that repeats a refused HEAD request with GET, because only the response to GET has a body
// that says why.
type headErrors struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (h headErrors) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := h.next.RoundTrip(req)
	if err != nil {
		return resp, err
	}
	isRefused := resp.StatusCode >= 400 && resp.StatusCode != http.StatusNotFound
	if req.Method != http.MethodHead || !isRefused {
		return resp, nil
	}
	get := req.Clone(req.Context())
	get.Method = http.MethodGet
	again, err := h.next.RoundTrip(get)
	if err != nil {
		return resp, nil
	}
	if again.StatusCode != resp.StatusCode {
		again.Body.Close()
		return resp, nil
	}
	resp.Body.Close()
	return again, nil
}
