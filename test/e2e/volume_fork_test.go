package e2e

import (
	"slices"
	"strings"
	"testing"

	"waypoint/test/dockerd"
)

// TestAPlainVolumeIsForkedAndRemoved has one engine and no permanent runner.
func TestAPlainVolumeIsForkedAndRemoved(t *testing.T) {
	u := newVolumeUser(t)
	u.sees(true, "", "up")
	const describe = `stat -c '%n %u:%g %a %h %F %Y' . .hidden dir dir/file link hard; cat link; du -k sparse; ls -A`
	files := u.shell(`truncate -s 40M sparse; mkdir dir; echo first >dir/file; touch .hidden; ln -s dir/file link; ln dir/file hard; chown -R 70:71 .; chmod 2750 . dir; ` + describe)
	objects := func() (all []string) {
		for _, list := range []string{"ps --all", "volume ls", "network ls", "images"} {
			all = append(all, strings.Fields(dockerd.Docker(t, append(strings.Fields(list), "--quiet")...))...)
		}
		slices.Sort(all)
		return all
	}
	before := objects()
	u.sees(false, "volume uploads has no backup until", "workspace", "fork", "default", "past", "-at=1s", "-data-only")
	u.sees(true, "", "workspace", "destroy", "past", "-confirm=past")

	// A runner that was killed while it copied leaves such a volume.
	dockerd.Docker(t, "volume", "create", "shop-trial_uploads-half", "--label=waypoint.project=shop", "--label=waypoint.workspace=trial", "--label=waypoint.fork=uploads")
	// Servers that are restored from a snapshot forget a newer fork, whose container still has its copy.
	const inTrial = "--label=waypoint.workspace=trial"
	dockerd.Docker(t, "volume", "create", "shop-trial_uploads-used", "--label=waypoint.project=shop", inTrial, "--label=waypoint.fork=uploads")
	forgotten := dockerd.Docker(t, "create", "--volume=shop-trial_uploads-used:/data", "--label=waypoint.project=shop", inTrial, "busybox", "true")
	u.sees(true, "copied file by file", "workspace", "fork", "default", "trial", "-data-only")
	if slices.Contains(objects(), "shop-trial_uploads-half") {
		t.Error("the interrupted copy is still there")
	}
	dockerd.Docker(t, "rm", forgotten)
	dockerd.Docker(t, "volume", "rm", "shop-trial_uploads-used")
	u.sees(true, "", "up", "-workspace=trial")
	u.sees(true, files, "exec", "-workspace=trial", "-app=web", "--", "sh", "-ec", "cd /data; "+describe+"; echo forked >dir/file")

	u.sees(true, "1 volume", "workspace", "destroy", "trial", "-confirm=trial")
	if after := objects(); !slices.Equal(after, before) {
		t.Errorf("the engine has %q, and had %q before the fork", after, before)
	}
	if got := u.shell(describe); got != files {
		t.Errorf("the source has\n%s\nwant\n%s", got, files)
	}
}
