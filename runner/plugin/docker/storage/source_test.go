package storage

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

func TestVolumesOnOtherMachinesHaveOwners(t *testing.T) {
	app := plugin.App{Project: "shop", Workspace: "eu"}
	other := plugin.App{Project: "shop-eu", Workspace: "default"}
	service := &engine.Service{}
	service.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{
		engine.VolumeAt("shop-eu_own", "/a", engine.VolumeLabels(app)),
		engine.VolumeAt("shop-eu_mounted", "/b", engine.VolumeLabels(other)),
		engine.WithCopies(engine.VolumeAt("shop-eu_files.ID", "/c", nil), "ID", "/run/ID"),
	}}
	req := &Request{}
	req.App = app
	req.Known = plugin.KnownVolumes{Recorded: true, Foreign: []string{"shop-eu_idle"}}
	l := &locator{Inventory: &engine.Inventory{}, req: req, services: []*engine.Service{service}, nodes: []swarm.Node{{}}}
	for name, refusal := range map[string]string{
		"own":                         "",
		"new":                         "",
		"mounted":                     "project shop-eu in workspace default",
		"idle":                        "another project",
		"idle-before-20260301-103000": "another project",
		"files.ID":                    "Waypoint",
		"shop-eu_files.ID":            "Waypoint",
	} {
		source, err := l.chooseSource(t.Context(), mount.Mount{Source: name, ReadOnly: true})
		isRight := err == nil && source == "shop-eu_"+name
		if refusal != "" {
			isRight = err != nil && strings.Contains(err.Error(), "belongs to "+refusal)
		}
		if !isRight {
			t.Errorf("%s: got %q, %v", name, source, err)
		}
	}
}
