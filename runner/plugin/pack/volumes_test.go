package pack

import (
	"testing"

	"waypoint/runner/plugin"
)

func TestNewProjectHasNotTheCacheOfADestroyedOne(t *testing.T) {
	cacheOf := func(generation uint32) string {
		b := &build{app: plugin.App{Generation: generation}, engine: &engine{buildID: "shop/web/default"}, builder: &builderImage{engineImage: &engineImage{name: "base"}}}
		return b.cacheVolume()
	}
	if cacheOf(0) == cacheOf(1) || cacheOf(1) == cacheOf(2) {
		t.Errorf("generations share the volume %s", cacheOf(1))
	}
}
