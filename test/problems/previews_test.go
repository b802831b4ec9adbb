package problems_test

import (
	"strings"
	"testing"

	"waypoint/api/authpb"
	"waypoint/api/previewpb"
)

func TestAPreviewIsListedWithTheHealthOfItsApps(t *testing.T) {
	for word, c := range map[string]struct {
		exited []string
		reason string
	}{
		"ready":      {},
		"degraded":   {[]string{"web1"}, "lacks an instance: 1 of 2"},
		"down":       {[]string{"web1", "web2"}, "is down: an instance on a exited with code 3"},
		"restarting": {[]string{"old1", "old2", "old3", "old4"}, "again and again: 4 instances"},
	} {
		w := newWorld(t)
		for i, workspace := range []string{"default", "pr-2"} {
			put(w, &previewpb.Preview{Project: "shop", Workspace: workspace, Number: uint64(i + 1), State: previewpb.State_STATE_READY})
		}
		w.exit(c.exited...)
		u := w.login(w.UserWith(authpb.Role_ROLE_VIEWER))
		says := func(text string, parts ...string) {
			for _, part := range parts {
				if !strings.Contains(strings.Join(strings.Fields(text), " "), part) {
					t.Errorf("%q is not in %s", part, text)
				}
			}
		}
		says(u.run("preview", "list", "-project=shop"), "default "+word, "pr-2 ready", c.reason)
		if word != "ready" {
			says(u.run("preview", "list", "-project=shop", "-json"), `"health"`, `"`+word+`"`, c.reason)
			says(u.page("/p/shop"), c.reason)
		}
	}
}
