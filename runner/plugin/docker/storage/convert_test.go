package storage

import (
	"slices"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

func TestAConvertedServiceKeepsItsPlacementAndLosesItsPin(t *testing.T) {
	rules := engine.PlacementConstraints([]string{"disk == ssd"})
	ofRelay := &mount.VolumeOptions{Labels: map[string]string{engine.LabelRelay: "d1"}}
	mounts := []mount.Mount{
		{Type: mount.TypeVolume, Source: "shop_data", Target: "/data"},
		{Type: mount.TypeVolume, Source: "shop-relay", VolumeOptions: ofRelay},
	}
	spec := &swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{
		ContainerSpec: &swarm.ContainerSpec{Mounts: mounts},
		Placement:     &swarm.Placement{Constraints: append(engine.PinnedTo("1"), rules...)},
	}}
	replaceVolume(spec, "shop_data", plugin.Volume{ID: "ID", Source: "shop_data.ID", Path: "/run/ID"})
	want := append(engine.Constraints("", mounts), rules...)
	if got := spec.TaskTemplate.Placement.Constraints; len(got) != 2 || !slices.Equal(got, want) {
		t.Errorf("the constraints are %q, want %q", got, want)
	}
}
