package registry

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// Auth is the block "auth": Docker's AuthConfig. Hostname, Email and ServerAddress are accepted,
// but not needed: the image's name says which registry it is.
type Auth struct {
	Username      string `hcl:"username,optional"`
	Password      string `hcl:"password,optional"`
	Auth          string `hcl:"auth,optional"` // base64 of "username:password"
	IdentityToken string `hcl:"identityToken,optional"`
	RegistryToken string `hcl:"registryToken,optional"`
	Hostname      string `hcl:"hostname,optional"`
	Email         string `hcl:"email,optional"`
	ServerAddress string `hcl:"serverAddress,optional"`
}

// encodeLogin returns the login that a body has, as encoded_auth has it; "" if it has none.
func encodeLogin(username, password, encoded string, auth *Auth) (string, error) {
	if encoded != "" {
		return encoded, nil
	}
	config := authn.AuthConfig{Username: username, Password: password}
	if auth != nil {
		config = authn.AuthConfig{
			Username: cmp.Or(auth.Username, username), Password: cmp.Or(auth.Password, password), Auth: auth.Auth,
			IdentityToken: auth.IdentityToken, RegistryToken: auth.RegistryToken,
		}
	}
	if config == (authn.AuthConfig{}) {
		return "", nil
	}
	text, err := json.Marshal(config)
	if err != nil {
		return "", errs.New(errs.Internal, "encode the login: %w", err)
	}
	return base64.StdEncoding.EncodeToString(text), nil
}

// decodeLogin is the inverse of encodeLogin. Errors do not contain the login.
func decodeLogin(encoded string) (config authn.AuthConfig, err error) {
	// There are both alphabets, with and without padding.
	plain := strings.TrimRight(strings.NewReplacer("-", "+", "_", "/").Replace(strings.TrimSpace(encoded)), "=")
	text, err := base64.RawStdEncoding.DecodeString(plain)
	if err != nil || json.Unmarshal(text, &config) != nil {
		return config, errs.New(errs.Invalid, `encoded_auth must be base64 of {"username": "...", "password": "..."}`)
	}
	return config, nil
}

// logIn returns the option with which the library uses an encoded login or, if it is empty, those
// of the runner.
func logIn(encoded string) (remote.Option, error) {
	if encoded == "" {
		return remote.WithAuthFromKeychain(keychain{}), nil
	}
	config, err := decodeLogin(encoded)
	return remote.WithAuth(authn.FromConfig(config)), err
}

// Login implements plugin.Authenticator.
func (Pull) Login(from plugin.Body, artifact *plugin.Artifact) (string, error) {
	var body PullBody
	if err := from.Decode(&body, nil); err != nil || !inRegistryOf(body.Image, artifact) {
		return "", err
	}
	return encodeLogin(body.Username, body.Password, body.EncodedAuth, body.Auth)
}

// Login implements plugin.Authenticator.
func (Push) Login(from plugin.Body, artifact *plugin.Artifact) (string, error) {
	var body PushBody
	if err := from.Decode(&body, map[string]map[string]string{"artifact": artifact.Values}); err != nil || !inRegistryOf(body.Image, artifact) {
		return "", err
	}
	return encodeLogin(body.Username, body.Password, body.EncodedAuth, body.Auth)
}

// inRegistryOf reports whether an artifact's image is in the same registry as another image. The
// project file may have changed since the build: no other registry may get the login.
func inRegistryOf(image string, artifact *plugin.Artifact) bool {
	if artifact.Image == nil || !artifact.Image.Pushed {
		return false
	}
	ours, err := name.ParseReference(image)
	theirs, other := name.ParseReference(artifact.Image.Name)
	return err == nil && other == nil && ours.Context().RegistryStr() == theirs.Context().RegistryStr()
}

// EngineLogin returns how to log in to the registry of an artifact's image, which has this name, as
// Docker engines expect it in requests. Without a login in the project file, it is the Docker CLI's.
func EngineLogin(image string, artifact *plugin.Artifact) (string, error) {
	var config authn.AuthConfig
	var err error
	if artifact.Image != nil && artifact.Image.Login != "" {
		config, err = decodeLogin(artifact.Image.Login)
	} else {
		config, err = commandLineLogin(image)
	}
	if err != nil {
		return "", err
	}
	text, err := json.Marshal(config)
	if err != nil {
		return "", errs.New(errs.Internal, "encode the login: %w", err)
	}
	return base64.URLEncoding.EncodeToString(text), nil
}

// commandLineLogin returns the login that the Docker CLI has for the registry of an image.
func commandLineLogin(image string) (authn.AuthConfig, error) {
	ref, err := parse("docker", image)
	if err != nil {
		return authn.AuthConfig{}, err
	}
	var config *authn.AuthConfig
	found, err := keychain{}.Resolve(ref.Context())
	if err == nil {
		config, err = found.Authorization()
	}
	if err != nil {
		return authn.AuthConfig{}, errs.New(errs.Invalid, "read the Docker CLI's login for %s: %w", ref.Context().RegistryStr(), err)
	}
	return *config, nil
}
