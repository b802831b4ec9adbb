package ui

import (
	"context"
	"testing"

	"waypoint/api/apppb"
	"waypoint/test/harness"
	"waypoint/test/must"
)

func TestBackupsThatCannotRunNeedAttention(t *testing.T) {
	c, err := site.Dial(0)
	must.NoError(t, err)
	defer c.Close()
	must.NoError(t, harness.RecordBackups(t.Context(), c.Conn(), &apppb.Ref{Project: "blog", App: "web", Workspace: "default"}))
	t.Cleanup(func() {
		for _, args := range [][]string{{"destroy", "-auto-approve", "-project=blog"}, {"project", "destroy", "-auto-approve", "blog"}} {
			_, err := site.Run(context.Background(), args...)
			must.NoError(t, err)
		}
	})
	b := open(t)
	b.login(site.Token, "/")
	b.shows("scheduled backups cannot run")
	mouse{}.click(b, warnings+`[@href="/data/blog/volume/uploads"]`)
	b.shows("Only this machine has the files")
	mouse{}.press(b, "Data")
	b.shows("Restore tested")
	inspect(b, "data-warning")
	refusesARestore(b)
}
