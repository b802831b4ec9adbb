package fsm_test

import (
	"maps"
	"strings"
	"testing"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/previewpb"
	"waypoint/api/updatepb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// servesIn releases a deployment with a recipe in a workspace.
func (m *machine) servesIn(workspace, id, plugin string) {
	m.Helper()
	create := deployIn(workspace, id, "")
	create.Deployment.Plugin = plugin
	m.ok(m.do(create))
	m.ok(m.do(putRecipe(id, "image-"+id, "settings")))
	m.ok(m.do(&commandpb.DeploymentFinish{Id: id}))
	m.ok(m.do(&commandpb.ReleaseCreate{Release: &deploymentpb.Release{Id: id, App: webOf(workspace), DeploymentId: id}}))
	m.ok(m.do(&commandpb.ReleaseFinish{Id: id}))
}

// intoTry returns a job for the fork "try" of the workspace "default".
func intoTry(work *jobpb.ForkWork) *jobpb.Spec {
	spec := forkSpec("default", "try")
	spec.Fork = work
	work.From = "default"
	return spec
}

// copyIntoTry runs a job that copies into "try", up to the start of its apps.
func (m *machine) copyIntoTry(id string, work *jobpb.ForkWork) {
	m.Helper()
	job := m.startAlone(id, intoTry(work))
	m.ok(m.as(job, &commandpb.ForkBegin{}))
	m.ok(m.as(job, &commandpb.ForkFinish{}))
}

func (m *machine) succeedJob(id string) {
	m.Helper()
	m.ok(m.as(node1, &commandpb.JobFinish{Fence: fenceOf(id, 1), State: jobpb.State_STATE_SUCCEEDED}))
}

// withTry returns a shop in Docker, whose fork "try" runs the deployment "own".
func withTry(t *testing.T, work *jobpb.ForkWork) *machine {
	m := newShop(t)
	m.servesIn("default", "live", "docker")
	m.copyIntoTry("fork", work)
	m.succeedJob("fork")
	m.servesIn("try", "own", "docker")
	return m
}

func (m *machine) wantAccess(isOnline, isPublic bool) {
	m.Helper()
	tx := m.store.Read()
	if online, public := !tx.IsOffline("shop", "try"), !tx.NeedsLogin(webOf("try")); online != isOnline || public != isPublic {
		m.Errorf("online, public = %t, %t, want %t, %t", online, public, isOnline, isPublic)
	}
}

func (m *machine) wantPending(want map[string]string) {
	m.Helper()
	if got := m.store.Read().Fork("shop", "try").GetPendingDeployments(); !maps.Equal(got, want) {
		m.Errorf("pending deployments = %v, want %v", got, want)
	}
}

func TestAForkHasOnlyWhatItsJobAllows(t *testing.T) {
	for _, work := range []*jobpb.ForkWork{{}, {Online: true}, {Public: true}} {
		m := newShop(t)
		m.servesIn("default", "live", "docker")
		m.ok(m.do(&commandpb.JobSubmit{Id: "queued", Spec: intoTry(work)}))
		m.wantAccess(work.GetOnline(), work.GetPublic())

		m.ok(m.do(&commandpb.JobCancel{Id: "queued"}))
		m.copyIntoTry("repeated", &jobpb.ForkWork{})
		m.wantAccess(work.GetOnline(), work.GetPublic())
	}
}

func TestACopyOfDataThatCannotBeOfflineNeedsConsent(t *testing.T) {
	m := newShop(t)
	m.servesIn("default", "live", "local")
	m.ok(m.do(&commandpb.JobSubmit{Id: "without data", Spec: forkSpec("default", "empty")}))

	m.ok(m.do(applyDatabase("db", "db", creating)))
	m.ok(m.do(applyDatabase("db", "db", ready)))
	for _, plugin := range []string{"local", "docker"} { // No machine has a firewall for the database.
		m.servesIn("default", "on-"+plugin, plugin)
		result := m.do(&commandpb.JobSubmit{Id: "j", Spec: intoTry(&jobpb.ForkWork{})})
		m.refused(errs.Conflict, result)
		if !strings.Contains(result.String(), "add -online") || m.store.Read().Fork("shop", "try") != nil {
			t.Errorf("with %s: got %v, want the advice to add -online, and no fork", plugin, result)
		}
	}

	m.ok(m.do(&commandpb.JobSubmit{Id: "j", Spec: intoTry(&jobpb.ForkWork{Online: true})}))
	m.wantAccess(true, false)
}

func TestAPreviewWithCopiedDataIsOfflineUnlessItsBlockSaysOtherwise(t *testing.T) {
	for _, isOnline := range []bool{false, true} {
		m := newShop(t)
		m.servesIn("default", "live", "docker")
		settings := &previewpb.Settings{From: "default", Limit: 1, Online: isOnline}
		m.ok(m.do(&commandpb.PreviewConfigure{Project: "shop", Settings: settings}))
		m.ok(m.do(&commandpb.PreviewOpen{Project: "shop", PullRequest: &previewpb.PullRequest{Number: 7}, JobId: "copy"}))
		if got := !m.store.Read().IsOffline("shop", "pr-7"); got != isOnline {
			t.Errorf("the preview is online: %t, want %t", got, isOnline)
		}
	}
}

func TestOnlyWhoMayForkTheSourceOpensAFork(t *testing.T) {
	m := withTry(t, &jobpb.ForkWork{})
	m.ok(m.do(&commandpb.TokenCreate{Token: &authpb.Token{
		Id: "agent", Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: authpb.Role_ROLE_DEVELOPER,
		Projects: []string{"shop"}, Workspaces: []string{"try", "mine"},
	}}))

	open := intoTry(&jobpb.ForkWork{AccessOnly: true, Online: true, Public: true})
	m.refused(errs.PermissionDenied, m.as("agent", &commandpb.JobSubmit{Id: "j", Spec: open}))
	open.Fork.From = "mine"
	m.refused(errs.Conflict, m.as("agent", &commandpb.JobSubmit{Id: "j", Spec: open}))
	m.wantAccess(false, false)
}

func TestOnlyAChangeOfTheNetworkRestartsAFork(t *testing.T) {
	m := withTry(t, &jobpb.ForkWork{})
	m.startAlone("public", intoTry(&jobpb.ForkWork{AccessOnly: true, Public: true}))
	m.succeedJob("public")
	m.wantAccess(false, true)
	m.wantPending(nil)

	m.startAlone("online", intoTry(&jobpb.ForkWork{AccessOnly: true, Online: true}))
	m.wantAccess(true, false)
	m.wantPending(map[string]string{"web": "own"})
	if fork := m.store.Read().Fork("shop", "try"); fork.GetInternalNetworks() {
		t.Errorf("the fork is %v, want ordinary networks", fork)
	}
}

func TestARefreshClosesTheForkAndKeepsItsVersionsThroughInterruptions(t *testing.T) {
	m := withTry(t, &jobpb.ForkWork{Online: true, Public: true})
	job := m.startAlone("first", intoTry(&jobpb.ForkWork{Refresh: true}))
	m.wantAccess(false, false)
	m.refused(errs.Conflict, m.do(&commandpb.JobSubmit{Id: "double click", Spec: intoTry(&jobpb.ForkWork{Refresh: true})}))
	m.ok(m.as(job, &commandpb.ForkBegin{}))
	m.ok(m.do(&commandpb.DeploymentDestroy{Id: "own"}))
	m.ok(m.dropVolumes("first"))
	m.failJob("first")

	// A plain fork would keep what is left of the former data.
	m.refused(errs.Conflict, m.do(&commandpb.JobSubmit{Id: "plain", Spec: intoTry(&jobpb.ForkWork{})}))
	m.refused(errs.Conflict, m.do(deployIn("try", "early", "")))

	m.copyIntoTry("second", &jobpb.ForkWork{Refresh: true})
	m.wantPending(map[string]string{"web": "own"})
	if kept := state.KeptImages(m.store.Read(), "shop", "try"); len(kept) != 1 || kept[0] != "image-own" {
		t.Errorf("kept images = %q, want that of the fork's own version", kept)
	}

	m.succeedJob("second")
	m.wantPending(nil)
	if recipe := m.store.Read().Recipe("own"); recipe != nil {
		t.Errorf("the recipe %v is left, want none", recipe)
	}
}

func TestAForkIsNotRefreshedWhileItsUpdateIsReverted(t *testing.T) {
	m := withTry(t, &jobpb.ForkWork{})
	up := upOfAllApps()
	up.Workspace = "try"
	m.startAlone("update", up)
	m.ok(m.updateStep("update", updatepb.Step_STEP_BEGIN))
	m.ok(m.lead(&commandpb.JobExpire{Fence: fenceOf("update", 1), RestoreId: "revert"}))

	m.refused(errs.Conflict, m.do(&commandpb.JobSubmit{Id: "refresh", Spec: intoTry(&jobpb.ForkWork{Refresh: true})}))
	if fork := m.store.Read().Fork("shop", "try"); !fork.GetComplete() {
		t.Errorf("the fork is %v, want it to keep its data", fork)
	}
}

func TestOnlyAForkIsRefreshed(t *testing.T) {
	m := withTry(t, &jobpb.ForkWork{})
	backward := forkSpec("try", "default")
	backward.Fork.Refresh = true
	m.refused(errs.Invalid, m.do(&commandpb.JobSubmit{Id: "j", Spec: backward}))
}

func TestAStagingCopyStartsTheVersionsOfItsSource(t *testing.T) {
	m := newShop(t)
	m.servesIn("default", "live", "docker")
	m.copyIntoTry("fork", &jobpb.ForkWork{StartsApps: true})
	m.servesIn("default", "next", "docker")
	m.ok(m.do(&commandpb.DeploymentDestroy{Id: "live"}))

	m.wantPending(map[string]string{"web": "live"})
	if m.store.Read().Recipe("live") == nil {
		t.Error("the recipe that the fork is to start is gone")
	}
}
