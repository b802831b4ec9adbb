package subprocess

import (
	"context"
	"os"
	"slices"
	"strings"
)

// EnvPublic is the variable of this process that names further variables for PublicEnviron, with commas between them.
const EnvPublic = "WAYPOINT_PREVIEW_ENV"

// publicNames are the variables that say where programs, caches and proxies are.
const publicNames = "PATH HOME USER LOGNAME SHELL TERM TMPDIR TZ LANG LC_ALL CI " +
	"XDG_CACHE_HOME XDG_RUNTIME_DIR SSL_CERT_FILE SSL_CERT_DIR " +
	"HTTP_PROXY HTTPS_PROXY NO_PROXY http_proxy https_proxy no_proxy " +
	"DOCKER_HOST DOCKER_CONTEXT DOCKER_CONFIG DOCKER_CERT_PATH DOCKER_TLS DOCKER_TLS_VERIFY " +
	"GOROOT GOPATH GOCACHE GOMODCACHE GOFLAGS GOPROXY GOTOOLCHAIN JAVA_HOME CARGO_HOME RUSTUP_HOME"

type publicKey struct{}

// WithoutSecrets returns a context in which Run gives commands PublicEnviron instead of Environ.
func WithoutSecrets(ctx context.Context) context.Context {
	return context.WithValue(ctx, publicKey{}, true)
}

// IsPublic reports whether a variable of this process is known to be no secret. A proxy's login is a secret.
func IsPublic(name, value string) bool {
	chosen := strings.Fields(strings.ReplaceAll(os.Getenv(EnvPublic), ",", " "))
	hasLogin := strings.HasSuffix(strings.ToUpper(name), "PROXY") && strings.Contains(value, "@")
	return slices.Contains(chosen, name) || (slices.Contains(strings.Fields(publicNames), name) && !hasLogin)
}

// PublicEnviron is Environ with only those variables of this process for which IsPublic is true. It is never nil.
func PublicEnviron(extra map[string]string) []string {
	env := []string{} // Package exec would take nil for the whole environment.
	for _, entry := range Environ(nil) {
		name, value, _ := strings.Cut(entry, "=")
		if IsPublic(name, value) {
			env = append(env, entry)
		}
	}
	for name, value := range extra {
		env = append(env, name+"="+value)
	}
	return env
}
