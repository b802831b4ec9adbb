package fsm_test

import (
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
)

func TestAConsoleLastsWhileAnySessionRenewsItsLease(t *testing.T) {
	m := newShop(t)
	lease := func(session string, end bool) *commandpb.Result {
		return m.do(&commandpb.ConsoleLease{Id: "d", SessionId: session, End: end})
	}
	wantOpen := func(want bool) {
		t.Helper()
		if console := m.store.Read().Deployment("d").GetConsole(); console.IsOpen(m.now) != want {
			t.Errorf("want open: %t, and got %v", want, console)
		}
	}
	m.refused(errs.NotFound, lease("a", false))
	m.deploy("d", shopRef(), nil)
	m.refused(errs.Conflict, lease("a", false))
	m.ok(m.do(&commandpb.DeploymentFinish{Id: "d"}))
	m.ok(lease("a", false))
	m.ok(lease("b", false))
	m.ok(lease("a", true))
	m.pass(deploymentpb.ConsoleLease - time.Second)
	wantOpen(true)
	m.ok(lease("b", false))
	m.pass(deploymentpb.ConsoleLease - time.Second)
	wantOpen(true)
	m.pass(2 * time.Second)
	wantOpen(false)

	m.readyAt("i", "d", "")
	m.refused(errs.Conflict, lease("b", false))
	m.ok(lease("b", true))
	wantOpen(false)
}
