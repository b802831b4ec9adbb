package registry

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// Auth has a login to the image's registry, with the fields of Docker's AuthConfig.
type Auth struct {
	// Username is the user name for the registry. The default is `username` outside of this block.
	Username string `hcl:"username,optional"`
	// Password is the password or access token for the registry. The default is `password` outside of this block.
	Password string `hcl:"password,optional"`
	// Auth is `USERNAME:PASSWORD` in base64, as an alternative to these two attributes. It has no default.
	Auth string `hcl:"auth,optional"`
	// IdentityToken is a refresh token, for which the registry gives out access tokens. It has no default.
	IdentityToken string `hcl:"identityToken,optional"`
	// RegistryToken is a bearer token that is sent to the registry as it is. It has no default.
	RegistryToken string `hcl:"registryToken,optional"`
	// Hostname is accepted but ignored, because the image's name says which registry is meant.
	Hostname string `hcl:"hostname,optional"`
	// Email is accepted but ignored.
	Email string `hcl:"email,optional"`
	// ServerAddress is accepted but ignored, because the image's name says which registry is meant.
	ServerAddress string `hcl:"serverAddress,optional"`
}

// encodeLogin returns the login of a body in the format of the attribute encoded_auth, or "" if the body has no login.
func encodeLogin(username, password, encoded string, auth *Auth) (string, error) {
	if encoded != "" {
		return encoded, nil
	}
	config := authn.AuthConfig{Username: username, Password: password}
	if auth != nil {
		config = authn.AuthConfig{
			Username:      cmp.Or(auth.Username, username),
			Password:      cmp.Or(auth.Password, password),
			Auth:          auth.Auth,
			IdentityToken: auth.IdentityToken,
			RegistryToken: auth.RegistryToken,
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
	// Tools write both alphabets of base64, with and without padding.
	plain := strings.TrimRight(strings.NewReplacer("-", "+", "_", "/").Replace(strings.TrimSpace(encoded)), "=")
	text, err := base64.RawStdEncoding.DecodeString(plain)
	if err != nil || json.Unmarshal(text, &config) != nil {
		return config, errs.New(errs.Invalid, `encoded_auth must be base64 of {"username": "...", "password": "..."}`)
	}
	return config, nil
}

// logIn returns the option with which the library uses an encoded login or, if it is empty, those
// of the runner, unless the job is confined.
func logIn(ctx context.Context, encoded string) (remote.Option, error) {
	if encoded == "" && plugin.CheckLogins(ctx) != nil {
		return remote.WithAuth(authn.Anonymous), nil
	}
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
	err := from.Decode(&body, map[string]map[string]string{"artifact": artifact.Values})
	if err != nil || !inRegistryOf(body.Image, artifact) {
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
	configured, err := name.ParseReference(image)
	if err != nil {
		return false
	}
	built, err := name.ParseReference(artifact.Image.Name)
	return err == nil && configured.Context().RegistryStr() == built.Context().RegistryStr()
}

// JobLogin is EngineLogin for a job, which gets only the login of its project file if it is confined.
func JobLogin(ctx context.Context, image string, artifact *plugin.Artifact) (string, error) {
	hasOwn := artifact.Image != nil && artifact.Image.Login != ""
	if !hasOwn && plugin.CheckLogins(ctx) != nil {
		return base64.URLEncoding.EncodeToString([]byte("{}")), nil
	}
	return EngineLogin(image, artifact)
}

// EngineLogin returns the login for the registry of an artifact's image, in the format that Docker engines expect in
// requests. Image is the name of that image. If the project file has no login, that of the Docker CLI is returned.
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
		return authn.AuthConfig{}, errs.New(errs.Invalid,
			"read the Docker CLI's login for %s: %w", ref.Context().RegistryStr(), err)
	}
	return *config, nil
}
