package registry

import (
	"strings"

	"github.com/google/go-containerregistry/pkg/name"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// insecureValue is the key of an artifact's value that is "true" if the project file calls the registry insecure.
// The value is recorded with the artifact, for later deployments and rollbacks.
const insecureValue = "insecure"

// join returns the full name of an image. Tag and digest may be empty, as when image already includes them.
func join(image, tag, digest string) string {
	if tag != "" {
		image += ":" + tag
	}
	if digest != "" {
		image += "@" + digest
	}
	return image
}

// parse checks the name of an image. use is the plugin, for messages.
func parse(use, image string) (name.Reference, error) {
	ref, err := name.ParseReference(image)
	if err != nil {
		return nil, errs.New(errs.Invalid,
			`use %q: %w; an image is like "registry.example.com/shop/web", a tag like "1.2"`, use, err)
	}
	return ref, nil
}

// SameName reports whether two names are spellings of one, as "postgres" and "docker.io/library/postgres:latest" are.
// A tag in front of a digest does not count.
func SameName(a, b string) bool {
	first, firstErr := name.ParseReference(a)
	second, secondErr := name.ParseReference(b)
	return firstErr == nil && secondErr == nil && first.Name() == second.Name()
}

// artifact returns the artifact for an image in a registry. The digest may be unknown.
func artifact(image string, ref name.Reference, digest string) *plugin.Artifact {
	image, _, _ = strings.Cut(image, "@")
	tag := ""
	if i := strings.LastIndexByte(image, ':'); i > strings.LastIndexByte(image, '/') {
		image, tag = image[:i], image[i+1:]
	}
	if t, ok := ref.(name.Tag); ok {
		tag = t.TagStr() // This is "latest" if the name has no tag.
	}
	full := join(image, tag, "")
	values := map[string]string{"image": image}
	if tag == "" {
		full = join(image, "", digest)
	} else {
		values["tag"] = tag
	}
	if digest != "" {
		values["digest"] = digest
	}
	return &plugin.Artifact{
		Description: full,
		Image:       &plugin.Image{Name: full, Digest: digest, Pushed: true},
		Values:      values,
	}
}
