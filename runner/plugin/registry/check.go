package registry

import (
	"cmp"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// Check implements plugin.Checker.
func (b *PullBody) Check(req *plugin.CheckRequest) error {
	if err := CheckName("docker-pull", join(knownImage(b.Image, req), b.Tag, b.Digest)); err != nil {
		return err
	}
	policy := plugin.PullPolicy(b.PullPolicy)
	if policy == plugin.PullNever {
		return errs.New(errs.Invalid, `use "docker-pull" needs a registry: for pull_policy "never", use "docker-ref"`)
	}
	return cmp.Or(policy.Check(), checkFollow(b.Follow), checkLogin(b.EncodedAuth))
}

// Check implements plugin.Checker.
func (b *RefBody) Check(req *plugin.CheckRequest) error {
	name := join(knownImage(b.Image, req), b.Tag, "")
	return cmp.Or(CheckName("docker-ref", name), plugin.PullPolicy(b.PullPolicy).Check(), checkFollow(b.Follow))
}

func checkFollow(follow string) error {
	if slices.Contains([]string{"", "patch", "minor", "none"}, follow) {
		return nil
	}
	return errs.New(errs.Invalid, `follow must be "patch", "minor" or "none", not %q`, follow)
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

// Pulls implements plugin.Puller.
func (b *PullBody) Pulls() (string, plugin.PullPolicy) {
	return movingTag(b.ImageName()), plugin.PullPolicy(b.PullPolicy)
}

// Pulls implements plugin.Puller.
func (b *RefBody) Pulls() (string, plugin.PullPolicy) {
	return movingTag(b.ImageName()), plugin.PullPolicy(b.PullPolicy)
}

// Follows implements plugin.Puller.
func (b *PullBody) Follows() string { return b.Follow }

// Follows implements plugin.Puller.
func (b *RefBody) Follows() string { return b.Follow }

// movingTag returns an image's name as its artifact has it, or "" if it has a digest.
func movingTag(image string) string {
	ref, err := parse("docker-ref", image)
	if err != nil || strings.Contains(image, "@") {
		return ""
	}
	return artifact(image, ref, "").Image.Name
}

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
