package outlook

import (
	"slices"
	"strings"
	"testing"

	"waypoint/api/projectpb"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

func TestTheOutlookFollowsTheCluster(t *testing.T) {
	facts := Facts{
		Project: &projectfile.Project{
			Apps:    []*projectfile.App{{Name: "web"}},
			Volumes: []projectfile.Volume{{Name: "thumbs", NoBackup: true}},
		},
		Durability: map[string]plugin.Durability{"web": {
			Restarts: true,
			Volumes:  []string{"files", "thumbs"},
			Data:     []plugin.Data{{Name: "files", Volume: "files"}, {Name: "thumbs", Volume: "thumbs"}},
		}},
	}
	for _, c := range []struct {
		cluster          *projectpb.Protection
		survives, backup string
		noBackup         []string
	}{
		{nil, `only in a cluster made with "waypoint machine init"`, "files, thumbs: no backup block", []string{"files", "thumbs"}},
		{&projectpb.Protection{Machines: 1, VolumeCopies: 3}, "the cluster has 1", "backup setup", []string{"files", "thumbs"}},
		{&projectpb.Protection{Machines: 3, VolumeCopies: 1}, "the one machine that has the data", "backup setup", []string{"files", "thumbs"}},
		{
			&projectpb.Protection{Machines: 3, VolumeCopies: 3, HasBucket: true},
			"web: a crash, a reboot and the loss of a machine.", "files: backups in the cluster's bucket.", []string{"thumbs"},
		},
	} {
		got := facts.In(c.cluster)
		if !strings.Contains(got.Survives[0], c.survives) || !strings.Contains(got.Backups[0], c.backup) || !slices.Equal(got.NoBackup, c.noBackup) {
			t.Errorf("in %v: %+v", c.cluster, got)
		}
	}
}
