package fsm_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/gitpb"
	"waypoint/api/outdatedpb"
	"waypoint/api/projectpb"
)

// bringBack destroys the project "shop", creates it anew with a command, and begins to restore it.
func (m *machine) bringBack(create *commandpb.ProjectApply) *projectpb.Project {
	m.ok(m.do(&commandpb.ProjectDestroy{Name: "shop"}))
	m.ok(m.do(create))
	m.ok(m.do(&commandpb.JobSubmit{Id: "j", Spec: restoreInto("default")}))
	return m.store.Read().Project("shop")
}

func TestARestoredProjectGetsItsStoredFilesUnlessItHasNewOnes(t *testing.T) {
	files := func(text string) *projectpb.StoredFiles {
		return &projectpb.StoredFiles{Names: []string{"compose.yaml"}, Sealed: []byte(text)}
	}
	for want, newer := range map[string]*projectpb.StoredFiles{"old": nil, "new": files("new")} {
		m := newShop(t).withSavedCheckpoint()
		m.ok(m.do(&commandpb.ProjectApply{Name: "shop", Files: files("old")}))
		p := m.bringBack(&commandpb.ProjectApply{Name: "shop", Files: newer})
		if string(p.GetFiles().GetSealed()) != want || p.GetFiles().GetVersion() > p.GetVersion() {
			t.Errorf("the project is %v, want the %s files", p, want)
		}
	}
}

func TestOnlyTheRestoredWorkspaceFollowsItsBranchAgain(t *testing.T) {
	m := newShop(t).withSavedCheckpoint()
	m.ok(m.do(&commandpb.ProjectApply{Name: "shop", Source: &gitpb.Source{
		Url: "https://git.test/shop", SealedWebhook: []byte("secret"),
		Branches: []*gitpb.Branch{{Workspace: "default", Ref: "main"}, {Workspace: "staging", Ref: "next"}},
	}}))
	source := m.bringBack(&commandpb.ProjectApply{Name: "shop"}).GetSource()
	branches := source.GetBranches()
	if string(source.GetSealedWebhook()) != "secret" || len(branches) != 1 || branches[0].GetRef() != "main" {
		t.Errorf("the repository is %v", source)
	}
}

func TestARestoredSiteKeepsItsWeeklyUpdate(t *testing.T) {
	m := newFollower(t).withSavedCheckpoint()
	window := &outdatedpb.Window{Start: "sun 03:00 UTC", Follow: outdatedpb.FollowMinor}
	m.ok(m.do(&commandpb.ImagesConfigure{Request: &outdatedpb.ConfigureRequest{Project: "shop", Workspace: "default", Window: window}}))
	m.ok(m.do(&commandpb.DeploymentDestroy{Id: "v1"}))
	m.bringBack(&commandpb.ProjectApply{Name: "shop"})
	if record := m.store.Read().ImageRecord("shop", "default"); !proto.Equal(record.GetWindow(), window) {
		t.Errorf("the record is %v", record)
	}
}
