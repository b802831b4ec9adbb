package registry

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
)

// envLogins is a variable with logins in the format of the Docker CLI's config.json. GitLab CI sets it, and the Docker
// CLI reads it.
const envLogins = "DOCKER_AUTH_CONFIG"

// keychain has the logins of the runner: first those in envLogins, then those of the Docker CLI. The library's own
// keychain reads the variable only if the CLI has a file too, and understands fewer of its forms than GitLab does.
type keychain struct{}

// Resolve implements authn.Keychain.
func (keychain) Resolve(target authn.Resource) (authn.Authenticator, error) {
	logins, _ := loginsInEnv() // The Docker CLI ignores a malformed variable too. loginRemedy tells the user of it.
	// A key that is exactly the registry comes before other spellings, such as URLs.
	for _, key := range append([]string{target.RegistryStr()}, slices.Sorted(maps.Keys(logins))...) {
		login := logins[key]
		if login != (authn.AuthConfig{}) && registryOfKey(key) == target.RegistryStr() {
			return authn.FromConfig(login), nil
		}
	}
	return authn.DefaultKeychain.Resolve(target)
}

func loginsInEnv() (logins map[string]authn.AuthConfig, valid bool) {
	var config struct{ Auths map[string]authn.AuthConfig }
	if text := os.Getenv(envLogins); text != "" && json.Unmarshal([]byte(text), &config) != nil {
		return nil, false
	}
	return config.Auths, true
}

// registryOfKey returns the registry that a key of "auths" stands for. The key is a host or a URL.
func registryOfKey(key string) string {
	host, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(key, "https://"), "http://"), "/")
	if host == "docker.io" {
		return name.DefaultRegistry
	}
	return host
}

// loginRemedy says what to do if a registry denies access.
func loginRemedy(registry string) string {
	logins, valid := loginsInEnv()
	if !valid {
		return envLogins + ` is ignored, because it is not like {"auths": {"HOST": {"auth": ` +
			`"BASE64 OF USER:PASSWORD"}}}: correct it, or set username and password`
	}
	for key := range logins {
		if registryOfKey(key) == registry {
			return "set username and password, or check the login in " + envLogins + ", which comes before that of " +
				"docker login"
		}
	}
	command := "docker login"
	if registry != name.DefaultRegistry {
		command += " " + registry
	}
	return fmt.Sprintf("set username and password, or run %q as the user of the runner", command)
}
