package registry

import (
	"waypoint/errs"
	"waypoint/runner/plugin"
)

// Check implements plugin.Checker.
func (b *PullBody) Check(req *plugin.CheckRequest) error {
	if err := CheckName("docker-pull", join(knownImage(b.Image, req), b.Tag, b.Digest)); err != nil {
		return err
	}
	return checkLogin(b.EncodedAuth)
}

// Check implements plugin.Checker.
func (b *RefBody) Check(req *plugin.CheckRequest) error {
	return CheckName("docker-ref", join(knownImage(b.Image, req), b.Tag, ""))
}

// Check implements plugin.Checker.
func (b *PushBody) Check(req *plugin.CheckRequest) error {
	if req.LacksImage() {
		return errs.New(errs.Invalid,
			`use "docker": the build makes no container image: use "docker" or "files" in the build block`)
	}
	b.Image = knownImage(b.Image, req)
	if _, err := b.target(); err != nil {
		return err
	}
	if b.Local || !req.Knows("local") {
		return nil // The login is not used, or may not be.
	}
	return checkLogin(b.EncodedAuth)
}

// Produces implements plugin.Producer.
func (*PullBody) Produces(*plugin.CheckRequest) plugin.ArtifactKind { return plugin.ImageArtifact }

// Produces implements plugin.Producer.
func (*RefBody) Produces(*plugin.CheckRequest) plugin.ArtifactKind { return plugin.ImageArtifact }

// ImageName implements plugin.ImageNamer.
func (b *PullBody) ImageName() string { return join(b.Image, b.Tag, b.Digest) }

// ImageName implements plugin.ImageNamer.
func (b *RefBody) ImageName() string { return join(b.Image, b.Tag, "") }

// CheckName returns an error if no image can have this name. Use is the plugin, for the message.
func CheckName(use, image string) error {
	_, err := parse(use, image)
	return err
}

// knownImage returns the image of a body. If that is not known yet, it returns a valid name in its place, so that
// the tag can still be checked.
func knownImage(image string, req *plugin.CheckRequest) string {
	if req.Knows("image") {
		return image
	}
	return "image"
}

func checkLogin(encoded string) error {
	if encoded == "" {
		return nil
	}
	_, err := decodeLogin(encoded)
	return err
}
