package oldhost

import (
	"context"
	"io"
	"strings"
)

// Image is what a service runs. Digest is that in the image's registry, or empty.
type Image struct{ Service, Name, ID, Digest string }

// planImage makes a service run the image of its container. It returns the variables that the image sets.
func (p *planner) planImage(ctx context.Context, service mapping, c container) (env []string, err error) {
	var images [1]struct {
		RepoDigests []string
		Config      struct{ Env []string }
	}
	if err := p.site.inspect(ctx, &images, "image", c.Image); err != nil {
		return nil, err
	}
	image := Image{Service: c.service(), Name: c.Config.Image, ID: c.Image}
	if digests := images[0].RepoDigests; len(digests) > 0 {
		_, image.Digest, _ = strings.Cut(digests[0], "@")
	}
	p.Images = append(p.Images, image)
	if service["build"] != nil {
		p.account(newItem(KindImage, c.service()), Moves, `it is the image that the old host has built: for a new version, add its sources and "build"`)
	}
	delete(service, "build")
	service["image"] = image.Name
	service["pull_policy"] = "missing"
	return images[0].Config.Env, nil
}

// SaveImage gives read the archive of "docker save".
func (s Site) SaveImage(ctx context.Context, id string, read func(io.Reader) error) error {
	return s.Shell.Stream(ctx, strings.NewReader(""), read, `docker save "$1"`, id)
}
