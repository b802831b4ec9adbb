package registry

import (
	"context"
	"errors"
	"runtime"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
)

// Pull is the builder "docker-pull": an image that exists in a registry. It checks that, and remembers
// the digest, so that all instances run the same image even if the tag moves. Nothing is
// downloaded: what pushes or runs the image does that.
type Pull struct {
	Engine SettingsReader // may be nil
}

// Ref is the builder "docker-ref": the name of an image that exists, which is left to the platform. A Docker engine
// pulls it for each deployment, and uses the one that it has if it cannot.
type Ref struct{}

var (
	_ plugin.Builder       = Pull{}
	_ plugin.Configurable  = Pull{}
	_ plugin.Authenticator = Pull{}
	_ plugin.Builder       = Ref{}
	_ plugin.Configurable  = Ref{}
)

// PullBody is the body of use "docker-pull". Without a login it uses those of the Docker CLI.
type PullBody struct {
	Image       string `hcl:"image"`
	Tag         string `hcl:"tag,optional"`      // default: latest
	Digest      string `hcl:"digest,optional"`   // sha256:...
	Insecure    bool   `hcl:"insecure,optional"` // allow HTTP and any certificate; HTTP at a private IPv4 address needs no setting
	Username    string `hcl:"username,optional"`
	Password    string `hcl:"password,optional"`
	EncodedAuth string `hcl:"encoded_auth,optional"` // base64 of Docker's AuthConfig
	Auth        *Auth  `hcl:"auth,block"`
}

// RefBody is the body of use "docker-ref".
type RefBody struct {
	Image string `hcl:"image"`
	Tag   string `hcl:"tag,optional"` // default: latest
}

// NewBody implements plugin.Configurable.
func (Pull) NewBody() any { return &PullBody{} }

// NewBody implements plugin.Configurable.
func (Ref) NewBody() any { return &RefBody{} }

// Build implements plugin.Builder.
func (p Pull) Build(ctx context.Context, req *plugin.BuildRequest) (*plugin.Artifact, error) {
	var body PullBody
	if err := req.Body.Decode(&body, nil); err != nil {
		return nil, err
	}
	full := join(body.Image, body.Tag, body.Digest)
	ref, err := parse("docker-pull", full)
	if err != nil {
		return nil, err
	}
	login, err := encodeLogin(body.Username, body.Password, body.EncodedAuth, body.Auth)
	if err != nil {
		return nil, err
	}
	found, err := access{login: login, insecure: body.Insecure, engine: p.Engine}.get(ctx, ref, v1.Platform{OS: "linux", Architecture: runtime.GOARCH})
	if err != nil {
		return nil, err
	}
	made := artifact(full, ref, found.Digest.String())
	made.Image.Login = login
	if body.Insecure {
		made.Values[insecureValue] = "true"
	}
	if err := describe(made.Image, found); err != nil {
		return nil, explain(ctx, "read image", ref, err)
	}
	return made, nil
}

// describe adds whether an image starts the entrypoint, and its ports. If it is for several architectures, that
// of this machine stands for all; if it is not among them, nothing is known.
func describe(i *plugin.Image, found *remote.Descriptor) error {
	one, err := found.Image()
	var refused *transport.Error
	if err != nil && found.MediaType.IsIndex() && !errors.As(err, &refused) {
		return nil
	}
	if err != nil {
		return err
	}
	i.Ports = portsOf(one)
	i.Entrypoint, err = image.Starts(one)
	return err
}

// portsOf returns the ports of an image, or of that for this machine in an index, as far as they can be read.
func portsOf(content remote.Taggable) plugin.ImagePorts {
	if one, err := forThisMachine(content); err == nil {
		if file, err := one.ConfigFile(); err == nil {
			return plugin.PortsOf(file.Config.Env, file.Config.ExposedPorts)
		}
	}
	return plugin.ImagePorts{}
}

// Build implements plugin.Builder.
func (Ref) Build(_ context.Context, req *plugin.BuildRequest) (*plugin.Artifact, error) {
	var body RefBody
	if err := req.Body.Decode(&body, nil); err != nil {
		return nil, err
	}
	full := join(body.Image, body.Tag, "")
	ref, err := parse("docker-ref", full)
	if err != nil {
		return nil, err
	}
	digest := ""
	if pinned, ok := ref.(interface{ DigestStr() string }); ok {
		digest = pinned.DigestStr()
	}
	return artifact(full, ref, digest), nil
}
