package command

import (
	"strings"
	"testing"

	"waypoint/api/deploymentpb"
	"waypoint/command/cli"
)

// Release 0.1 did not read Compose files, so one for development must not be in the way.
func TestOtherComposeFilesStopNoCommand(t *testing.T) {
	w := newTestEnv(t)
	w.Cluster.Answer(deployments+"ListBuilds", &deploymentpb.ListBuildsResponse{})
	w.WriteFile("compose.yaml", "web:\n  image: shop\n")
	if code, _, stderr := w.Run("build", "list"); code != 0 || !strings.Contains(stderr, "listing all projects, because the Compose files") {
		t.Errorf("beside a file that cannot be read: exit code %d\n%s", code, stderr)
	}
	w.WriteFile("compose.yaml", "name: shop\nservices:\n  db:\n    image: postgres\n")
	if sel, err := (&cli.Scope{Project: "shop", App: "web"}).Select(w.Env); err != nil || sel.File != nil {
		t.Errorf("for an app that the file lacks: %+v, %v", sel, err)
	}
}
