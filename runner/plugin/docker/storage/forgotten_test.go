package storage

import (
	"context"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// noCopies is a cluster that finds no volume with copies, and answers the question for a writer with an error.
type noCopies struct {
	plugin.Copies
	err error
}

func (noCopies) Find(context.Context, string) (plugin.Volume, bool, error) {
	return plugin.Volume{}, false, nil
}

func (c noCopies) Writers(context.Context, []string) (map[string]string, error) { return nil, c.err }

func TestNoAppStartsBesideAVolumeThatTheServersHaveForgotten(t *testing.T) {
	forgotten := noCopies{err: errs.New(errs.NotFound, "no such volume")}
	filling := noCopies{err: errs.New(errs.Conflict, "half filled")}
	s := &engine.Service{}
	s.Spec.Labels = map[string]string{engine.LabelProject: "shop", engine.LabelWorkspace: "default"}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{
		engine.WithCopies(mount.Mount{Type: mount.TypeVolume, Source: "shop_data.ID"}, "ID", "/run/ID"),
	}}
	for name, test := range map[string]struct {
		workspace, volume string
		known             plugin.KnownVolumes
		isRefused         bool
	}{
		"forgotten":         {"default", "data", plugin.KnownVolumes{Copies: forgotten}, true},
		"given up":          {"default", "data", plugin.KnownVolumes{Copies: forgotten, Here: true}, false},
		"being converted":   {"default", "data", plugin.KnownVolumes{Copies: filling}, false},
		"another volume":    {"default", "cache", plugin.KnownVolumes{Copies: forgotten}, false},
		"another workspace": {"staging", "data", plugin.KnownVolumes{Copies: forgotten}, false},
	} {
		req := &Request{DeployRequest: plugin.DeployRequest{Known: test.known}}
		req.App = plugin.App{Project: "shop", Workspace: test.workspace}
		l := &locator{req: req, services: []*engine.Service{s}}
		if _, _, err := l.findCopies(t.Context(), test.volume); (err != nil) != test.isRefused {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}
