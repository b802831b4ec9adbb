package command

import (
	"testing"
	"time"

	"waypoint/api/backuppb"
	"waypoint/api/checkpointpb"
	"waypoint/command/cli"
	"waypoint/test/clitest"
)

func TestBackupStatusSucceedsOnlyIfEverythingIsRestorable(t *testing.T) {
	const method = "waypoint.checkpoint.BackupService/Status"
	w := newTestEnv(t)
	answer := func(workspaces ...*checkpointpb.WorkspaceStatus) {
		w.Cluster.Answer(method, &checkpointpb.StatusResponse{Location: "s3://acme", ManifestAt: clitest.Ago(time.Minute), Workspaces: workspaces})
	}
	status := &backuppb.Status{BackedUpAt: clitest.Ago(time.Second), TestedAt: clitest.Ago(50 * time.Hour)}
	answer(&checkpointpb.WorkspaceStatus{
		Project: "shop", Workspace: "default", Covered: true, RestorableTo: clitest.Ago(time.Hour), Status: status,
		LeftOut: []string{"volume cache (backup = false)"},
	})
	w.Prints(`
The cluster's state was saved in s3://acme 1m ago.

   PROJECT  WORKSPACE  RESTORABLE TO  PROVEN
+  shop     default    1h ago         2d ago
    Left out: volume cache (backup = false).
`, "backup", "status")

	answer(&checkpointpb.WorkspaceStatus{Project: "blog", Workspace: "default", Covered: true, Status: status})
	if code, out, _ := w.Run("backup", "status", "-json"); code != cli.ExitFailure || out == "" {
		t.Errorf("a checkpoint that no manifest names: code %d, %s", code, out)
	}
	answer()
	w.Fails(cli.ExitFailure, "no such workspace", "backup", "status", "-workspace=typo")
}

func TestBackupTestTurnsOneWeeklyTestOffAndOn(t *testing.T) {
	const method = "waypoint.checkpoint.BackupService/SetTest"
	w := newTestEnv(t)
	w.Cluster.Answer(method, &checkpointpb.SetTestResponse{})
	for _, setting := range []string{"off", "on"} {
		w.Prints("\nThe weekly test of shop is "+setting+".\n", "backup", "test", "-project=shop", "-"+setting)
		got := w.Cluster.Request(method).(*checkpointpb.SetTestRequest)
		if got.GetOff() != (setting == "off") || got.GetWorkspace() != "default" {
			t.Errorf("-%s sends %v", setting, got)
		}
	}
	w.Fails(cli.ExitUsage, "either -off or -on", "backup", "test", "-off", "-on")
}
