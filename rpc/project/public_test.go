package project

import (
	"testing"

	"waypoint/api/projectpb"
)

func TestAProjectDoesNotShowTheRestoreTestsOfItsWorkspaces(t *testing.T) {
	shown := public(&projectpb.Project{RestoreTests: []*projectpb.RestoreTest{{Workspace: "production"}}})
	if len(shown.GetRestoreTests()) > 0 {
		t.Errorf("callers get %v", shown)
	}
}
