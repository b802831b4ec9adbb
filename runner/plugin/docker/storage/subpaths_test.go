package storage

import (
	"context"
	"reflect"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

type showsAll struct{ plugin.Copies }

func (showsAll) Subpath(_ context.Context, id, subpath string) (string, error) {
	return "/shown/" + id + subpath, nil
}

func TestOnlyTheEngineSeesTheBindOfASubpath(t *testing.T) {
	plan := Plan{Volumes: map[string]string{"data": "shop_data.ID"}}
	plan.addCopies(plugin.Volume{ID: "ID", Source: "shop_data.ID", Path: "/volumes/ID"}, "")
	spec := Spec{Volumes: []string{"data:/all", "data:/one:ro"}, Subpaths: map[string]string{"/one": "./db/users"}}
	planned, err := spec.With(plan).Mounts(plugin.App{})
	must.NoError(t, err)
	var s engine.Service
	s.Spec.Labels = map[string]string{}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: slices.Clone(planned)}
	must.NoError(t, engine.BindSubpaths(t.Context(), &s.Spec, showsAll{}))
	want := []mount.Mount{planned[0], {Type: mount.TypeBind, Source: "/shown/ID/db/users", Target: "/one", ReadOnly: true}}
	if got := s.Spec.TaskTemplate.ContainerSpec.Mounts; !reflect.DeepEqual(got, want) {
		t.Errorf("the engine gets %+v", got)
	}
	if got := s.Mounts(); !reflect.DeepEqual(got, planned) {
		t.Errorf("the others see %+v", got)
	}
}

func TestASubpathMustBeInAVolumeOfTheProject(t *testing.T) {
	for _, subpaths := range []map[string]string{{"/a": ""}, {"/a": "/etc"}, {"/a": "x/../.."}, {"/b": "x"}, {"/c": "x"}} {
		spec := Spec{Volumes: []string{"a:/a"}, ExternalVolumes: []string{"b:/b"}, Subpaths: subpaths}
		if _, err := spec.Mounts(plugin.App{}); !errs.Is(err, errs.Invalid) {
			t.Errorf("%q: got %v", subpaths, err)
		}
	}
}
