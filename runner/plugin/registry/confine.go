package registry

import (
	"strings"

	"waypoint/runner/plugin"
)

// maxTag is the length of the longest tag that registries accept.
const maxTag = 128

// Confine implements plugin.Confinable. The tag begins with the workspace, so that no other workspace pulls the image.
func (b *PushBody) Confine(app plugin.App) error {
	image, tag := join(b.Image, b.Tag, ""), "latest"
	if i := strings.LastIndexByte(image, ':'); i > strings.LastIndexByte(image, '/') {
		image, tag = image[:i], image[i+1:]
	}
	tag = app.Workspace + "-" + tag
	app.Preview.Warn("begins the tag of its image with " + app.Workspace + "-")
	b.Image = image
	b.Tag = tag[:min(len(tag), maxTag)]
	return nil
}

// Confine implements plugin.Confinable. The builder only reads an image.
func (*PullBody) Confine(plugin.App) error { return nil }

// Confine implements plugin.Confinable. The builder only names an image.
func (*RefBody) Confine(plugin.App) error { return nil }

// Admit implements plugin.Confinable. Push itself refuses new names in the engine.
func (*PushBody) Admit(plugin.App) error { return nil }

// Admit implements plugin.Confinable. The job's context keeps the runner's logins from it.
func (*PullBody) Admit(plugin.App) error { return nil }

// Admit implements plugin.Confinable.
func (*RefBody) Admit(plugin.App) error { return nil }
