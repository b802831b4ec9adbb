package fsm_test

import (
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/gitpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
)

func TestAddedFilesOfALimitedTokenConfineThePushes(t *testing.T) {
	m := newShop(t)
	m.addDeveloper("dev", []string{"shop"})
	source := &commandpb.ProjectApply{Name: "shop", Source: &gitpb.Source{Url: "https://git.test/shop", AutoInit: true}}
	files := func(name string) *commandpb.ProjectApply {
		return &commandpb.ProjectApply{Name: "shop", Files: &projectpb.StoredFiles{Names: []string{name}, Sealed: []byte("x")}}
	}
	m.ok(m.do(source))
	m.refused(errs.Conflict, m.as("dev", files("compose.yaml")))
	m.ok(m.as("dev", files("waypoint.hcl")))
	source.Source.Path = "web"
	m.ok(m.do(source))
	if row := m.store.Read().Project("shop"); row.GetAddedFiles() == nil || !row.GetSourceConfined() {
		t.Errorf("the project is %v", row)
	}
	m.ok(m.do(&commandpb.ProjectApply{Name: "shop", DeleteSource: true}))
	if row := m.store.Read().Project("shop"); row.GetAddedFiles() != nil {
		t.Errorf("without its repository, the project is %v", row)
	}
}
