package docker

import (
	"testing"

	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/dockerfile"
	"waypoint/test/must"
)

func TestTheBuildOfAPreviewHasItsOwnCacheMounts(t *testing.T) {
	b := newFixture(t)
	run := "FROM busybox\nRUN --mount=type=cache,id=" + b.app.Project + ",target=/cache "
	b.build(run+"touch /cache/production\n", nil)
	preview := b.app
	preview.Preview = &plugin.Preview{CheckPath: func(string) error { return nil }}
	b.build(run+"test ! -e /cache/production && touch /cache/preview\n", func(body *dockerfile.Body) {
		must.NoError(t, body.Confine(preview))
	})
	b.build(run+"test -e /cache/production && test ! -e /cache/preview\n", nil)
}
