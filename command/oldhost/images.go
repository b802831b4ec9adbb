package oldhost

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
)

// Image is what a service runs.
type Image struct {
	Service, Name, ID string
	Container         string // the ID of the container that runs it
	// Lost says that the engine cannot save the image, so that the container's file system takes its place.
	Lost        bool
	repoDigests []string
	env         []string // the variables that the image sets
}

// imageFacts has the needed parts of what "docker image inspect" prints.
type imageFacts struct {
	// Os is empty if containerd's image store has removed the image, or lacks one of its layers.
	Os          string
	Size        int64
	RepoDigests []string
	Config      struct{ Env []string }
}

// planImage makes a service run the image of its container. It returns the variables that the image sets.
func (p *planner) planImage(ctx context.Context, service mapping, c container) (env []string, err error) {
	facts, err := p.site.imageFacts(ctx, c.Image)
	if err != nil {
		return nil, err
	}
	image := Image{
		Service: c.service(), Name: imageName(p.site.Project, c), ID: c.Image, Container: c.ID,
		Lost: facts.Os == "", repoDigests: facts.RepoDigests, env: facts.Config.Env,
	}
	item := newItem(KindImage, c.service())
	item.Bytes = facts.Size
	detail := image.Name + ", the very build that the container has"
	if image.Lost {
		image.env = undeclared(c.Config.Env, section(service, "environment"))
		item.Bytes = p.site.containerSize(ctx, c.ID)
		detail = "the old host can no longer save " + image.Name +
			", so the container's files and settings become the image, which gets no updates"
	}
	if service["build"] != nil {
		detail += `; for a new version, add its sources and "build"`
	}
	delete(service, "build")
	service["image"] = image.Name
	service["pull_policy"] = "missing"
	if slices.Contains(p.choices.Leave, item.ID) {
		p.account(item, Left, "as you have chosen: %s is pulled, and may be another version", image.Name)
		return image.env, nil
	}
	p.account(item, Moves, "%s", detail)
	p.Images = append(p.Images, image)
	return image.env, nil
}

// imageFacts returns the zero value if the image is gone.
func (s Site) imageFacts(ctx context.Context, id string) (imageFacts, error) {
	var found [1]imageFacts
	err := s.inspect(ctx, &found, "image", id)
	if err == nil {
		return found[0], nil
	}
	all, listErr := s.Shell.Run(ctx, "docker image ls --all --quiet --no-trunc")
	if listErr == nil && !strings.Contains(all, id) {
		return imageFacts{}, nil
	}
	return imageFacts{}, err
}

var notAlphanumeric = regexp.MustCompile(`[^a-z0-9]+`)

// imageName returns the name of a container's image. An ID means nothing to another engine, so it is replaced.
func imageName(project string, c container) string {
	given := strings.TrimPrefix(c.Config.Image, "sha256:")
	isID := len(given) >= 12 && strings.HasPrefix(c.Image, "sha256:"+given)
	if !isID {
		return c.Config.Image
	}
	repository := notAlphanumeric.ReplaceAllString(strings.ToLower(project+"-"+c.service()), "-")
	return fmt.Sprintf("%s:%.12s", strings.Trim(repository, "-"), given)
}

// undeclared returns the variables of a container that its service does not set.
func undeclared(env []string, declared mapping) []string {
	return slices.DeleteFunc(slices.Clone(env), func(entry string) bool {
		key, _, _ := strings.Cut(entry, "=")
		_, isDeclared := declared[key]
		return isDeclared
	})
}

// Digest returns the image's digest in the repository of its name, or "" if it is not from there. Containerd's image
// store lists the ID as a digest of every name, also after a build. So the ID counts only if the repository is among
// the sources that the image's archive names.
func (i Image) Digest(sources []string) string {
	own, err := name.ParseReference(i.Name)
	if err != nil {
		return ""
	}
	if slices.Contains(sources, own.Context().RepositoryStr()) {
		return i.ID
	}
	for _, listed := range i.repoDigests {
		other, err := name.NewDigest(listed)
		if err == nil && other.Context().Name() == own.Context().Name() && other.DigestStr() != i.ID {
			return other.DigestStr()
		}
	}
	return ""
}

// SaveImage gives read the archive of "docker save".
func (s Site) SaveImage(ctx context.Context, id string, read func(io.Reader) error) error {
	return s.Shell.Stream(ctx, strings.NewReader(""), read, `docker save "$1"`, id)
}
