package storage

import (
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

func TestAnAppThatBecomesStandaloneDoesNotLeaveItsDirectory(t *testing.T) {
	app := plugin.App{Project: "home", Name: "hub", Workspace: "default"}
	data := mount.Mount{Type: mount.TypeBind, Source: t.TempDir(), Target: "/data"}
	readOnly := data
	readOnly.ReadOnly = true
	moved := []container.Summary{{Mounts: []container.MountPoint{{Type: data.Type, Source: data.Source, RW: true}}}}
	for name, test := range map[string]struct {
		mount      mount.Mount
		node       string // of the app's service
		containers []container.Summary
		want       string
	}{
		"on another machine":   {data, "there", nil, "there"},
		"on this machine":      {data, "here", nil, ""},
		"moved already":        {data, "there", moved, ""},
		"only read":            {readOnly, "there", nil, ""},
		"on each machine":      {mount.Mount{Type: mount.TypeBind, Source: "/sys"}, "there", nil, ""},
		"volumes have records": {mount.Mount{Type: mount.TypeVolume, Source: "home_data"}, "there", nil, ""},
	} {
		mounts := []mount.Mount{test.mount}
		s := &engine.Service{}
		s.Spec.Labels = engine.AppLabels(app)
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: mounts}
		s.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: engine.PinnedTo(test.node)}
		_, node := directoryElsewhere(app, mounts, "here", []*engine.Service{s}, test.containers)
		if node != test.want {
			t.Errorf("%s: the directory is on node %q, want %q", name, node, test.want)
		}
	}
}

func TestAJobOnAnotherMachineDoesNotLeaveTheDirectoryOfAStandaloneApp(t *testing.T) {
	mounts := []mount.Mount{{Type: mount.TypeBind, Source: t.TempDir(), Target: "/data"}}
	elsewhere := plugin.Serving{OtherHost: "there", Shared: Written(mounts)}
	otherDirectory := plugin.Serving{OtherHost: "there", Shared: []string{"directory /srv/other"}}
	for name, test := range map[string]struct {
		req              plugin.DeployRequest
		inSwarm, refused bool
	}{
		"on another machine": {plugin.DeployRequest{Serving: elsewhere}, true, true},
		"on this machine":    {plugin.DeployRequest{Serving: plugin.Serving{Shared: elsewhere.Shared}}, true, false},
		"another directory":  {plugin.DeployRequest{Serving: otherDirectory}, true, false},
		"-volumes-here":      {plugin.DeployRequest{Serving: elsewhere, Known: plugin.KnownVolumes{Here: true}}, true, false},
		"without a swarm":    {plugin.DeployRequest{Serving: elsewhere}, false, false},
	} {
		if err := checkLeftDirectories(&test.req, mounts, test.inSwarm); (err != nil) != test.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
