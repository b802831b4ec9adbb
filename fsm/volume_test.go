package fsm_test

import (
	"strings"
	"testing"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
)

// deployVolume deploys an app that writes to a volume on a host, and returns the result of its creation.
func (m *machine) deployVolume(id, project, workspace, source, host string) *commandpb.Result {
	ref := &apppb.Ref{Project: project, App: "web", Workspace: workspace}
	created := m.do(&commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{Id: id, App: ref, Plugin: "docker", Instances: 1, Storage: &deploymentpb.Storage{
		Shared: []string{"volume " + source}, Writers: 1, Volumes: []*deploymentpb.Volume{{Name: "data", Source: source, Host: host, Machine: "id-of-" + host}},
	}}})
	if created.GetError() == nil {
		m.ok(m.do(&commandpb.DeploymentFinish{Id: id}))
	}
	return created
}

func TestVolumesBelongToTheirProject(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(&commandpb.ProjectApply{Name: "blog", Apps: []string{"web"}}))
	m.ok(m.deployVolume("d1", "shop", "default", "data", "a"))
	for _, other := range [][2]string{{"blog", "default"}, {"shop", "staging"}} {
		refused := m.deployVolume("d2", other[0], other[1], "data", "a")
		m.refused(errs.Conflict, refused)
		if text := refused.GetError().GetMessage(); !strings.Contains(text, "belongs to project shop in workspace default") || !strings.Contains(text, "external_volumes") {
			t.Errorf("the refusal says %q", text)
		}
	}
	m.ok(m.deployVolume("d3", "blog", "default", "data", "b"))
	m.ok(m.deployVolume("d4", "shop", "default", "data", "c"))
	m.ok(m.do(&commandpb.DeploymentDestroy{Id: "d4"}))
	volumes := m.store.Read().Project("shop").GetVolumes()
	if len(volumes) != 1 || volumes[0].GetHost() != "c" || volumes[0].GetWorkspace() != "default" || volumes[0].GetCreatedAt() == nil {
		t.Errorf("the shop's volumes are %v", volumes)
	}
	m.refused(errs.Conflict, m.do(&commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{Id: "d5", App: shopRef(), Plugin: "docker"}})) // by release 0.1
}

// Volumes are where they are, whatever a snapshot says: without the record, another machine would begin with an empty one.
func TestRestoreKeepsWhereVolumesAre(t *testing.T) {
	m := newShop(t)
	before := m.saved()
	m.ok(m.deployVolume("d1", "shop", "default", "data", "a"))
	m.restoreFrom(before)
	if volumes := m.store.Read().Project("shop").GetVolumes(); len(volumes) != 1 || volumes[0].GetHost() != "a" {
		t.Errorf("after a restore, the shop's volumes are %v", volumes)
	}
}

func TestOldServersForgetVolumes(t *testing.T) {
	m := newOldShop(t)
	m.ok(m.deployVolume("d1", "shop", "default", "data", "a"))
	if p, d := m.store.Read().Project("shop"), m.store.Read().Deployment("d1"); len(p.GetVolumes()) != 0 || d.GetStorage() != nil {
		t.Errorf("the state has %v and %v, as release 0.1 would not", p, d)
	}
}

func TestALimitedTokenRecordsOnlyVolumesOfItsWorkspace(t *testing.T) {
	m := newShop(t)
	for _, name := range []string{"blog", "blog-eu"} {
		m.ok(m.do(&commandpb.ProjectApply{Name: name, Apps: []string{"web"}}))
	}
	m.ok(m.deployVolume("theirs", "blog-eu", "default", "blog-eu_posts", "a"))
	m.ok(m.deployVolume("by an admin", "blog", "eu", "adopted", "b"))
	m.ok(m.do(limitedToken("carol", "eu")))
	for source, isAllowed := range map[string]bool{
		"blog-eu_data": true, "blog-eu.2_data": true, "adopted": true, strings.Repeat("a1", 32): true,
		"blog_data": false, "blog-eu2_data": false, "waypoint-servers": false,
		"blog-eu_posts": false, "blog-eu_posts-before-20260301-103000": false,
	} {
		result := m.as("carol", &commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{
			Id: source, App: &apppb.Ref{Project: "blog", App: "web", Workspace: "eu"},
			Storage: &deploymentpb.Storage{Volumes: []*deploymentpb.Volume{{Name: "data", Source: source, Host: "b", Machine: "id-of-b"}}},
		}})
		if isAllowed {
			m.ok(result)
		} else if text := result.GetError().GetMessage(); !strings.Contains(text, "other-volumes") {
			t.Errorf("%s: the refusal says %q", source, text)
		}
	}
}
