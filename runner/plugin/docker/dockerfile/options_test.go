package dockerfile

import (
	"slices"
	"strings"
	"testing"

	"waypoint/runner/engine"
	"waypoint/test/must"
)

func TestBuildOptionsThatCannotWork(t *testing.T) {
	cache := Body{CacheTo: []string{"type=registry,ref=registry.example.com/cache,mode=max"}}
	for _, c := range []struct {
		body   Body
		engine engine.Flavor
		want   string
	}{
		{Body{Network: "mine"}, engine.Flavor{}, "network must be"},
		{Body{ExtraHosts: []string{"db"}}, engine.Flavor{}, "extra_hosts"},
		{Body{SSH: []string{""}}, engine.Flavor{}, "empty"},
		{cache, engine.Flavor{}, "containerd-snapshotter"},
		{Body{Platform: "linux/amd64,linux/arm64"}, engine.Flavor{}, "containerd-snapshotter"},
		{Body{Secrets: map[string]string{"a": "b"}}, engine.Flavor{Podman: true}, "Podman lacks"},
	} {
		err := c.body.check()
		if err == nil {
			err = c.body.checkEngine(c.engine)
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c.body, err)
		}
	}
	must.NoError(t, cache.checkEngine(engine.Flavor{Containerd: true}))
	if args, _ := cache.arguments(); !slices.Contains(args, "--cache-to="+cache.CacheTo[0]) {
		t.Errorf("arguments are %q", args)
	}
}
