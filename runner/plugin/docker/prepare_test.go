package docker

import (
	"strings"

	"waypoint/internal/ids"
	"waypoint/runner/engine"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func testPreparedService(b *fixture) {
	req := b.request(b.build(forever+" # prepared", nil), nil)
	plan, err := Platform{}.Plan(b.Context(), req)
	must.NoError(b, err)
	ahead := *req
	ahead.ID, ahead.Data = ids.New(), plan.Data
	req.Prepared, err = Platform{}.Prepare(b.Context(), &ahead)
	must.NoError(b, err)
	name, err := engine.ImageName(req.Prepared)
	must.NoError(b, err)
	dockerd.Docker(b.T, "image", "inspect", name)
	if left := dockerd.Docker(b.T, "service", "ls", "--quiet", "--filter=label="+labelPull); strings.TrimSpace(left) != "" {
		b.Errorf("the service %s is left", left)
	}

	d, _ := b.deploy(req)
	recipe, err := Platform{}.Record(b.Context(), &d, req)
	must.NoError(b, err)
	if !strings.HasSuffix(recipe.Image, req.Prepared.Image.Digest) {
		b.Errorf("the service runs %s, and the machines have pulled %s", recipe.Image, name)
	}
}
