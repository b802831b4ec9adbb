package docker_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/volumepb"
	"waypoint/runner/leftovers"
	"waypoint/runner/plugin"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestOnlyWhatIsProvablyAWorkspacesIsRemoved(t *testing.T) {
	dockerd.Need(t)
	const earlier = "waypoint.project=left waypoint.workspace=pr-1"
	const own = earlier + " waypoint.generation=1"
	volumes := []struct {
		name, labels string
		stays        bool
	}{
		{"left-pr-1_data", own, false},
		{"left-pr-1_data.waypoint-id", "waypoint.volume-id=1", false},
		{"left-pr-1_data-before-20260301-103000", "", false},
		{"left-database", earlier + " waypoint.database=1", false},
		{"left-cache", "waypoint.pack=left/web/pr-1", false},
		{"left-other-cache", "waypoint.pack=left/web/pr-10", true},
		{"left-pr-1_alike", "waypoint.project=left-pr waypoint.workspace=1 waypoint.generation=1", true},
		{"left-pr-1_alike-before-20260301-103000", "", true},
		{"left-pr-1_external", "", true},
		{"left-pr-1_of-destroyed-project", earlier, true},
		{"left-pr-1_taken", own, true},
		{"left-adopted", "", true},
	}
	for _, v := range volumes {
		args := []string{"volume", "create", v.name}
		for label := range strings.FieldsSeq(v.labels) {
			args = append(args, "--label="+label)
		}
		dockerd.Docker(t, args...)
		t.Cleanup(func() { dockerd.Docker(t, "volume", "rm", "--force", v.name) })
	}
	stranger := dockerd.Docker(t, "create", "--volume=left-pr-1_data:/data", "busybox", "true")
	for tag, workspace := range map[string]string{"built": "pr-1", "forked": "pr-1", "source": "default"} {
		dockerd.Docker(t, "commit", "--change=LABEL waypoint.build=left/web/"+workspace, stranger, "waypoint/left-web:"+tag)
	}
	t.Cleanup(func() { dockerd.Docker(t, "rmi", "waypoint/left-web:forked", "waypoint/left-web:source") })
	// Two builds of the same files are one image.
	dockerd.Docker(t, "tag", "waypoint/left-web:forked", "waypoint/left-web:earlier")
	forkedID := dockerd.Docker(t, "inspect", "--format={{.Id}}", "waypoint/left-web:forked")
	adopted := &deploymentpb.Volume{Source: "left-adopted", Host: dockerd.Docker(t, "info", "--format={{.Name}}")}
	cfg := leftovers.Config{
		App: plugin.App{Project: "left", Workspace: "pr-1"}, Since: 1, NeedsEngine: true, Patience: time.Nanosecond,
		Known: &volumepb.Leftovers{
			Volumes:        []*volumepb.Volume{{Volume: adopted}},
			ForeignVolumes: []string{"left-pr-1_taken"},
			Images:         []string{"waypoint/left-web:forked", "waypoint/left-web:source"},
			ForeignImages:  []string{forkedID, "waypoint/left-web:forked", "waypoint/left-web:source"},
		},
	}

	if _, err := leftovers.Remove(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "left-pr-1_data") {
		t.Errorf("a volume that somebody mounts must be an error, got %v", err)
	}
	dockerd.Docker(t, "rm", stranger)
	message, err := leftovers.Remove(t.Context(), cfg)
	must.NoError(t, err)
	if !strings.Contains(message, "volume left-adopted stays") {
		t.Errorf("the message is %q", message)
	}
	left := strings.Fields(dockerd.Docker(t, "volume", "ls", "--quiet"))
	for _, v := range volumes {
		if slices.Contains(left, v.name) != v.stays {
			t.Errorf("volume %s must stay: %t", v.name, v.stays)
		}
	}
	tags := strings.Fields(dockerd.Docker(t, "images", "--format={{.Tag}}", "waypoint/left-web"))
	slices.Sort(tags)
	if !slices.Equal(tags, []string{"forked", "source"}) {
		t.Errorf("the images %q are left", tags)
	}
}
