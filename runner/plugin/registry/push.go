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

// Push is the registry "docker": it pushes the built image to a registry, whichever plugin has built it, and adds the
// entrypoint to the image on the way.
type Push struct {
	Engine Engine // the Docker engine, from which images that it has built are read
	// OnePlatform takes only the image for this machine from an index.
	OnePlatform bool
}

var (
	_ plugin.Registry      = Push{}
	_ plugin.Configurable  = Push{}
	_ plugin.Authenticator = Push{}
)

// PushBody is the body of use "docker" in a registry block. If the block has no login, the logins of the runner's
// Docker CLI are used. Expressions in the block can use the values of the build's artifact, such as `artifact.tag`.
type PushBody struct {
	// Image is the name to push to, such as `"registry.example.com/shop/web"`.
	Image string `hcl:"image"`
	// Tag is the tag to push to, unless `image` includes it. The default is `"latest"`.
	Tag string `hcl:"tag,optional"`
	// Local only gives the image its new name in the runner's Docker engine, and pushes nothing. The default is false.
	Local bool `hcl:"local,optional"`
	// Insecure allows plain HTTP and any certificate for the registry. A registry with HTTP at a private IPv4 address
	// works without this attribute. The default is false.
	Insecure bool `hcl:"insecure,optional"`
	// Username is the user name for the registry. It has no default.
	Username string `hcl:"username,optional"`
	// Password is the password or access token for the registry. It has no default.
	Password string `hcl:"password,optional"`
	// EncodedAuth is a whole login as Docker's AuthConfig in base64. It overrides the other ways to give a login, and
	// has no default.
	EncodedAuth string `hcl:"encoded_auth,optional"`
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
	content := p.pushedByEngine(ctx, req, target)
	if content == nil {
		content, err = p.open(ctx, req, temp.Path)
	}
	if err == nil && p.OnePlatform {
		content, err = forThisMachine(content)
	}
	if err != nil {
		return nil, err
	}
	pushed := artifact(target.String(), target, "")
	pushed.Image.Ports = portsOf(content)
	content, pushed.Image.Entrypoint, err = addEntrypoint(content, req)
	if err != nil {
		return nil, fmt.Errorf("add the entrypoint to %s: %w", req.Artifact.Description, err)
	}
	origin, _ := access{login: login, insecure: body.Insecure, engine: p.Engine}.endpoints(ctx, target)
	digest, err := origin.upload(ctx, target, content, req.Output)
	if err != nil {
		return nil, err
	}
	pushed.Image.Digest = digest
	pushed.Values["digest"] = digest
	if body.Insecure {
		pushed.Values[insecureValue] = "true"
	}
	return pushed, nil
}

// target returns the name to push to.
func (b *PushBody) target() (name.Tag, error) {
	ref, err := parse("docker", join(b.Image, b.Tag, ""))
	if err != nil {
		return name.Tag{}, err
	}
	tag, ok := ref.(name.Tag)
	if !ok {
		return name.Tag{}, errs.New(errs.Invalid,
			`use "docker": an image cannot be pushed to a digest: remove it from %s`, ref)
	}
	return tag, nil
}

// addEntrypoint adds the entrypoint to an image or an index of images, unless the request disables the entrypoint.
// It also reports whether the result starts the entrypoint.
func addEntrypoint(content remote.Taggable, req *plugin.PushRequest) (remote.Taggable, bool, error) {
	if req.Entrypoint == nil {
		single, ok := content.(v1.Image)
		if !ok {
			return content, false, nil
		}
		has, err := image.Starts(single)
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
