package docker

import (
	"waypoint/api/deploymentpb"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/tags"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// testChosenBuild updates an image that has files of the project. Then it keeps the new build on a machine that can get
// it only from the other runners.
func testChosenBuild(b *fixture) {
	repository, stop := newRegistry(b)
	tag := tags.Tag{Name: repository + ":latest", Images: b.engine().Images, Output: &b.output}
	share := func(choice tags.Choice, err error) {
		b.Helper()
		must.NoError(b, err)
		req := b.request(reference(b, repository), nil)
		choice.Apply(req.Artifact)
		body, err := decodeBody(req)
		must.NoError(b, err)
		shared, err := shareImage(b.Context(), b.engine(), req, body)
		must.NoError(b, err)
		name, err := engine.ImageName(shared.Artifact)
		must.NoError(b, err)
		tag.Served = tags.Served{Origin: choice.Origin, Image: name}
		dockerd.Docker(b, "pull", name)
		got := dockerd.Docker(b, "run", "--rm", "--entrypoint=sh", name, "-c", "echo $VERSION $(cat /site/html/page /motd)")
		if got != "2 page hello" {
			b.Errorf("the image has %q", got)
		}
		dockerd.Docker(b, "rmi", name)
	}
	old := b.build(forever+"RUN mkdir -p /site/html && echo page >/site/html/page && echo hello >/motd\n", nil)
	tag.Served.Image = old.Image.Digest
	tag.Served.Origin = &deploymentpb.Origin{Name: tag.Name, AddedPaths: []string{"/site/html", "/motd"}}
	second := publish(b, repository, "2").Image.Digest
	publish(b, repository, "3")
	share(tag.Pull(b.Context(), second))

	_, err := tag.Images.Remove(b.Context(), []string{repository + "@" + second})
	must.NoError(b, err)
	dockerd.Docker(b, "pull", repository)
	stop()
	share(tag.Choose(b.Context(), plugin.PullMissing))
}
