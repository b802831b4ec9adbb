package fsm_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm"
	"waypoint/fsm/state"
	"waypoint/test/must"
)

// saved returns the state of now, as a snapshot has it.
func (m *machine) saved() *state.Tx {
	m.Helper()
	store := state.New()
	must.NoError(m, store.Restore(bytes.NewReader(m.snapshot())))
	return store.Read()
}

func (m *machine) planRestore(then *state.Tx) *fsm.RestorePlan {
	m.Helper()
	plan, err := fsm.PlanRestore(m.store.Read(), then)
	must.NoError(m, err)
	return plan
}

// restoreFrom restores a snapshot and returns what the plan said. Afterwards nothing is left to restore.
func (m *machine) restoreFrom(then *state.Tx) string {
	m.Helper()
	plan := m.planRestore(then)
	for _, command := range plan.Commands {
		m.ok(m.do(command))
	}
	if left := m.planRestore(then); len(left.Changes) > 0 || len(left.Commands) > 0 {
		m.Errorf("after the restore there is more to restore: %v", left.Changes)
	}
	return describe(plan.Changes)
}

func describe(changes []*clusterpb.RestoreChange) string {
	var b strings.Builder
	for _, c := range changes {
		fmt.Fprintf(&b, "%s %s %s", c.GetAction(), c.GetKind(), c.GetName())
		if c.GetDetail() != "" {
			fmt.Fprintf(&b, " (%s)", c.GetDetail())
		}
		b.WriteString("\n")
	}
	return b.String()
}

func (m *machine) set(scope *configpb.Scope, name, value string) {
	m.Helper()
	m.ok(m.do(&commandpb.ConfigSet{Changes: []*configpb.Change{{Scope: scope, Name: name, Sealed: []byte(value), Delete: value == ""}}}))
}

func (m *machine) value(scope *configpb.Scope, name string) string {
	return string(m.store.Read().Variable(scope, name).GetSealed())
}

func TestRestoreSetsVariablesBackWithNewVersions(t *testing.T) {
	m := newShop(t)
	shop, staging := &configpb.Scope{Project: "shop"}, &configpb.Scope{Project: "shop", Workspace: "staging"}
	m.set(shop, "CHANGED", "old")
	m.set(shop, "DELETED", "old")
	m.set(shop, "SAME", "same")
	then := m.saved()
	m.set(shop, "CHANGED", "new")
	m.set(shop, "DELETED", "")
	m.set(shop, "ADDED", "new")
	m.set(staging, "NEWER", "new")
	m.ok(m.do(&commandpb.ProjectApply{Name: "newer", Apps: []string{"web"}}))
	m.set(&configpb.Scope{Project: "newer"}, "NEWER", "new")

	before := m.store.Read()
	if got := m.restoreFrom(then); got != "delete variable ADDED\nchange variable CHANGED\nadd variable DELETED\n" {
		t.Errorf("the changes are:\n%s", got)
	}
	for name, want := range map[string]string{"CHANGED": "old", "DELETED": "old", "SAME": "same", "ADDED": ""} {
		if got := m.value(shop, name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	if m.value(staging, "NEWER") != "new" || m.value(&configpb.Scope{Project: "newer"}, "NEWER") != "new" {
		t.Error("the configuration of a newer workspace or project has changed")
	}
	now := m.store.Read()
	if was, is := before.Variable(shop, "CHANGED").GetVersion(), now.Variable(shop, "CHANGED").GetVersion(); is <= was {
		t.Errorf("CHANGED is at version %d after %d", is, was)
	}
	if is := now.Variable(shop, "DELETED").GetVersion(); is <= then.Variable(shop, "DELETED").GetVersion() {
		t.Errorf("DELETED is at version %d again", is)
	}
}

func TestRestoreKeepsWhatRunsAndWhoHasAccess(t *testing.T) {
	m := newShop(t)
	m.deployed("d0")
	then := m.saved()
	m.deployed("d1")
	m.ok(m.attached("i1", "d1", 1))
	m.ok(m.do(&commandpb.DeploymentDestroy{Id: "d0"}))
	m.ok(m.do(&commandpb.ProjectApply{Name: "shop", Apps: []string{"newer"}}))
	if got := m.restoreFrom(then); got != "" {
		t.Errorf("the changes are:\n%s", got)
	}
	tx := m.store.Read()
	if tx.Token("t-d1").GetRevokedAt() != nil || tx.Instance("i1").GetState() != deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED {
		t.Error("an instance of a newer deployment is cut off")
	}
	if tx.Token("t-d0").GetRevokedAt() == nil || tx.Deployment("d0").GetStatus() != deploymentpb.Status_STATUS_DESTROYED {
		t.Error("a revoked token is valid again")
	}
	if len(tx.Project("shop").GetApps()) != 3 {
		t.Errorf("the apps are %v", tx.Project("shop").GetApps())
	}
}

func TestRestoreBringsDeletedProjectsBack(t *testing.T) {
	m := newMachine(t)
	m.ok(m.lead(&commandpb.NodeVersionRaise{Version: 2}))
	m.ok(m.do(&commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}, Variables: []*projectpb.Variable{{Name: "v", Sealed: []byte("v")}}}))
	m.set(&configpb.Scope{Project: "shop", App: "web"}, "K", "v")
	m.ok(m.do(&commandpb.HostnameAdd{Hostname: &hostnamepb.Hostname{Name: "shop.test", App: shopRef()}}))
	m.ok(m.do(&commandpb.BuildCreate{Build: &deploymentpb.Build{Id: "b0", App: shopRef()}}))
	m.ok(m.do(&commandpb.BuildFinish{Id: "b0", Artifact: &deploymentpb.Artifact{Id: "art0"}}))
	m.deployed("d0")
	then := m.saved()
	m.ok(m.do(&commandpb.DeploymentDestroy{Id: "d0"}))
	m.ok(m.do(&commandpb.ProjectDestroy{Name: "shop"}))

	if got := m.restoreFrom(then); got != "add project shop (builds: 1)\nadd domain shop.test\nadd variable K\n" {
		t.Errorf("the changes are:\n%s", got)
	}
	tx := m.store.Read()
	if row := tx.Project("shop"); len(row.GetVariables()) != 1 || row.GetVersion() <= then.Project("shop").GetVersion() {
		t.Errorf("the project is %v", row)
	}
	if tx.LatestArtifact(shopRef()).GetId() != "art0" || tx.Build("b0") == nil {
		t.Error("its builds are missing")
	}
	m.deployed("d1")
	if got := m.store.Read().Deployment("d1").GetSequence(); got != 2 {
		t.Errorf("the next deployment is v%d", got)
	}
}

func TestRestoreKeepsWhatPollsHaveFound(t *testing.T) {
	m := newShop(t)
	source := func(path string) proto.Message {
		return &commandpb.ProjectApply{Name: "shop", Source: &gitpb.Source{Url: repoURL, Path: path, Branches: []*gitpb.Branch{{Workspace: "default", Ref: "main"}}}}
	}
	m.ok(m.do(source("old")))
	then := m.saved()
	m.ok(m.do(source("new")))
	m.ok(m.lead(&commandpb.SourceReport{Report: &gitpb.Report{Project: "shop", Url: repoURL, Moves: []*gitpb.Move{
		{Branch: &gitpb.Branch{Workspace: "default", Ref: "main", Commit: "c1"}, JobId: "j1"}}}}))
	if got := m.restoreFrom(then); got != "change project shop (repository)\n" {
		t.Errorf("the changes are:\n%s", got)
	}
	if s := m.store.Read().Project("shop").GetSource(); s.GetPath() != "old" || s.GetBranches()[0].GetCommit() != "c1" {
		t.Errorf("the repository is %v", s)
	}
}

func TestRestoreOfDomainsSettingsAndCertificates(t *testing.T) {
	m := newShop(t)
	domain := func(name string) proto.Message {
		return &commandpb.HostnameAdd{Hostname: &hostnamepb.Hostname{Name: name, App: shopRef()}}
	}
	m.deployed("d0") // the workspace is in use
	m.ok(m.do(domain("old.test")))
	m.ok(m.do(&commandpb.CertificatePut{Certificate: &hostnamepb.Certificate{Name: "old.test", Names: []string{"old.test"}, NotAfter: timestamppb.New(m.now.Add(time.Hour))}}))
	then := m.saved()
	m.ok(m.do(&commandpb.HostnameDelete{Name: "old.test"}))
	m.ok(m.do(&commandpb.CertificateDelete{Name: "old.test"}))
	m.ok(m.do(domain("new.test")))
	m.ok(m.do(&commandpb.URLSettingsSet{Settings: &hostnamepb.Settings{Domain: new("apps.test")}}))
	if got := m.restoreFrom(then); got != "delete domain new.test\nchange URL settings \nadd domain old.test\nadd certificate old.test\n" {
		t.Errorf("the changes are:\n%s", got)
	}
	if tx := m.store.Read(); tx.URLSettings().GetDomain() != "localhost" || tx.Hostname("new.test") != nil {
		t.Errorf("the domain is %q", tx.URLSettings().GetDomain())
	}
}

func TestRestoreBringsBackAllURLSettings(t *testing.T) {
	m := newShop(t)
	saved := &hostnamepb.Settings{
		Domain: new("apps.test"), Off: new(false), AcmeDirectory: new("https://ca.test/"), AcmeEmail: new("ops@shop.test"),
		AcmeEabId: new("kid"), SealedEabKey: []byte("key"), Public: new(":443"), Caa: new("issue ca.test"),
	}
	m.ok(m.do(&commandpb.URLSettingsSet{Settings: saved}))
	then := m.saved()
	m.ok(m.do(&commandpb.URLSettingsSet{Settings: &hostnamepb.Settings{AcmeDirectory: new(""), Public: new("")}}))
	m.restoreFrom(then)
	if got := m.store.Read().URLSettings(); !proto.Equal(got, saved) {
		t.Errorf("the settings are %v", got)
	}
}

func TestOnlyUsersRestore(t *testing.T) {
	m := newShop(t)
	m.refused(errs.PermissionDenied, m.as(runnerToken, &commandpb.Restore{}))
	m.refused(errs.PermissionDenied, m.as(node1, &commandpb.Restore{}))
	before := m.store.Read()
	m.refused(errs.NotFound, m.do(&commandpb.Restore{
		Projects: []*projectpb.Project{{Name: "p"}},
		Counters: []*commandpb.Counters{{App: &apppb.Ref{Project: "nosuch", App: "web", Workspace: "default"}}},
	}))
	if !proto.Equal(before.Project("p"), m.store.Read().Project("p")) {
		t.Error("a refused restore has changed the state")
	}
}

func TestLargeRestoresTakeSeveralCommands(t *testing.T) {
	m := newShop(t)
	scope := &configpb.Scope{Project: "shop"}
	value := strings.Repeat("x", 100<<10)
	for i := range 10 {
		m.set(scope, fmt.Sprint("K", i), value)
	}
	then := m.saved()
	for i := range 10 {
		m.set(scope, fmt.Sprint("K", i), "")
	}
	plan := m.planRestore(then)
	if len(plan.Commands) != 4 {
		t.Errorf("%d commands", len(plan.Commands))
	}
	m.restoreFrom(then)
}

func TestRestoreNamesStoredFilesAndKeepsAllowances(t *testing.T) {
	m := newShop(t)
	store := func(text string) {
		m.ok(m.do(&commandpb.ProjectApply{Name: "shop", Files: &projectpb.StoredFiles{Sealed: []byte(text)}}))
	}
	store("old")
	then := m.saved()
	store("new")
	m.ok(m.do(allowShop(nil, []string{"docker-socket"})))
	if got := m.restoreFrom(then); got != "change project shop (stored files)\n" {
		t.Errorf("the changes are:\n%s", got)
	}
	if got := m.store.Read().Project("shop").GetFiles().GetSealed(); string(got) != "old" {
		t.Errorf("the files are %q", got)
	}
	m.shopIsAllowed("capabilities")
}
