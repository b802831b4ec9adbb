package swarm

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/deploymentpb"
	"waypoint/api/volumepb"
)

func TestAServiceFollowsOnlyAllOfItsOwnVolumes(t *testing.T) {
	record := func(project, workspace, source, node string) *volumepb.Volume {
		v := &deploymentpb.Volume{Workspace: workspace, Source: source, Machine: node}
		return &volumepb.Volume{Project: project, Volume: v}
	}
	uploads, cache := record("shop", "default", "uploads", "new"), record("shop", "default", "cache", "new")
	missing := record("shop", "default", "cache", "new")
	missing.Volume.MissingSince = timestamppb.Now()
	service := Stranded{Project: "shop", Workspace: "default", Node: "old", Volumes: []string{"uploads", "cache"}}
	for name, c := range map[string]struct {
		second *volumepb.Volume
		want   bool
	}{
		"both are there":             {cache, true},
		"one is still on the old":    {record("shop", "default", "cache", "old"), false},
		"one is missing":             {missing, false},
		"one is another project's":   {record("blog", "default", "cache", "new"), false},
		"one is another workspace's": {record("shop", "staging", "cache", "new"), false},
	} {
		if got := service.belongsOn("new", []*volumepb.Volume{uploads, c.second}); got != c.want {
			t.Errorf("%s: the service follows: %t", name, got)
		}
	}
	service.Node = "new"
	if service.belongsOn("new", []*volumepb.Volume{uploads, cache}) {
		t.Error("the service follows to its own node")
	}
	if (Stranded{Node: "old"}).belongsOn("new", nil) {
		t.Error("a service without volumes follows")
	}
}
