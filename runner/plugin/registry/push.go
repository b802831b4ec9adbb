package registry

import (
	"context"
	"fmt"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"waypoint/errs"
	"waypoint/internal/statedir"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
)

// Push is the registry "docker": it pushes the image, whatever has built it, and adds the entrypoint on
// the way.
type Push struct {
	Engine Engine // that has the images which were built with it
}

var (
	_ plugin.Registry      = Push{}
	_ plugin.Configurable  = Push{}
	_ plugin.Authenticator = Push{}
)

// PushBody is the body of use "docker" in a registry block. Without a login it uses those of the
// Docker CLI. Its expressions can use the values of the build's artifact.
type PushBody struct {
	Image       string `hcl:"image"`
	Tag         string `hcl:"tag,optional"`      // default: latest
	Local       bool   `hcl:"local,optional"`    // only give the image this name in the engine
	Insecure    bool   `hcl:"insecure,optional"` // allow HTTP and any certificate; HTTP at a private IPv4 address needs no setting
	Username    string `hcl:"username,optional"`
	Password    string `hcl:"password,optional"`
	EncodedAuth string `hcl:"encoded_auth,optional"` // base64 of Docker's AuthConfig
	Auth        *Auth  `hcl:"auth,block"`
}

// NewBody implements plugin.Configurable.
func (Push) NewBody() any { return &PushBody{} }

// Push implements plugin.Registry.
func (p Push) Push(ctx context.Context, req *plugin.PushRequest) (*plugin.Artifact, error) {
	var body PushBody
	if err := req.Body.Decode(&body, map[string]map[string]string{"artifact": req.Artifact.Values}); err != nil {
		return nil, err
	}
	return p.push(ctx, req, &body)
}

// push is Push with a decoded body.
func (p Push) push(ctx context.Context, req *plugin.PushRequest, body *PushBody) (*plugin.Artifact, error) {
	target, err := body.target()
	if err != nil {
		return nil, err
	}
	temp, err := statedir.NewTemp("push")
	if err != nil {
		return nil, err
	}
	defer temp.Remove()
	if body.Local {
		return p.tag(ctx, req, target, temp.Path)
	}
	login, err := encodeLogin(body.Username, body.Password, body.EncodedAuth, body.Auth)
	if err != nil {
		return nil, err
	}
	content, err := p.open(ctx, req, temp.Path)
	if err != nil {
		return nil, err
	}
	made := artifact(target.String(), target, "")
	made.Image.Ports = portsOf(content)
	if content, made.Image.Entrypoint, err = addEntrypoint(content, req); err != nil {
		return nil, fmt.Errorf("add the entrypoint to %s: %w", req.Artifact.Description, err)
	}
	origin, _ := access{login: login, insecure: body.Insecure, engine: p.Engine}.endpoints(ctx, target)
	digest, err := origin.upload(ctx, target, content, req.Output)
	if err != nil {
		return nil, err
	}
	made.Image.Digest, made.Values["digest"] = digest, digest
	if body.Insecure {
		made.Values[insecureValue] = "true"
	}
	return made, nil
}

// target returns the name to push to.
func (b *PushBody) target() (name.Tag, error) {
	ref, err := parse("docker", join(b.Image, b.Tag, ""))
	if err != nil {
		return name.Tag{}, err
	}
	tag, ok := ref.(name.Tag)
	if !ok {
		return name.Tag{}, errs.New(errs.Invalid, `use "docker": an image cannot be pushed to a digest: remove it from %s`, ref)
	}
	return tag, nil
}

// addEntrypoint returns the image, or index of images, with the entrypoint, and whether it has it.
func addEntrypoint(content remote.Taggable, req *plugin.PushRequest) (remote.Taggable, bool, error) {
	if req.Entrypoint == nil {
		one, ok := content.(v1.Image)
		if !ok {
			return content, false, nil
		}
		has, err := image.Starts(one)
		return content, has, err
	}
	var err error
	switch old := content.(type) {
	case v1.Image:
		content, err = image.WithEntrypoint(old, req.Entrypoint)
	case v1.ImageIndex:
		content, err = image.IndexWithEntrypoint(old, req.Entrypoint, req.Output)
	}
	return content, true, err
}
