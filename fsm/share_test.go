package fsm_test

import (
	"fmt"
	"testing"
	"time"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
)

// fill sets variables as the holder of a token until that is refused, and returns how many.
func (m *machine) fill(token string) int {
	m.Helper()
	for n := range 10_000 {
		set := m.by(token, &commandpb.ConfigSet{Changes: []*configpb.Change{
			{Scope: &configpb.Scope{Project: "shop"}, Name: fmt.Sprintf("V%d_%d", m.index, n), Sealed: make([]byte, 1000)},
		}})
		if err := m.fsm.Check(set, m.now); err != nil {
			if !errs.Is(err, errs.Exhausted) {
				m.Fatal(err)
			}
			return n
		}
		m.ok(m.apply(set)[0])
	}
	m.Fatal("it is never refused")
	return 0
}

func TestATokenLeavesRoomForOthers(t *testing.T) {
	m := newShop(withoutTwin{t})
	for _, id := range []string{"ann", "bob"} {
		m.ok(m.do(&commandpb.TokenCreate{Token: &authpb.Token{Id: id, Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: authpb.Role_ROLE_DEVELOPER}}))
	}
	m.ok(m.as("ann", &commandpb.TokenCreate{Token: &authpb.Token{Id: "ann2", Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: authpb.Role_ROLE_DEVELOPER}}))
	m.fsm.MaxState = m.store.Size() + 1_000_000

	if n := m.fill("ann"); n < 150 || n > 250 {
		t.Errorf("the first token has set %d variables of 1 kB, want a quarter of 1 MB", n)
	}
	if n := m.fill("ann2"); n > 0 {
		t.Errorf("with another token, its holder can set %d more", n)
	}
	if n := m.fill("bob"); n < 100 {
		t.Errorf("somebody else can only set %d", n)
	}
	for _, c := range []*commandpb.Command{
		m.by("ann", &commandpb.ConfigSet{Changes: []*configpb.Change{{Scope: &configpb.Scope{Project: "shop"}, Name: "V", Delete: true}}}),
		m.by("ann", &commandpb.JobSubmit{Spec: &jobpb.Spec{Operation: jobpb.Operation_OPERATION_DESTROY}}),
		m.by("ann", &commandpb.TokenRevoke{Id: "ann2"}),
	} {
		if err := m.fsm.Check(c, m.now); err != nil {
			t.Errorf("%T: %v", c.GetKind(), err)
		}
	}
	for day := range 20 {
		m.pass(24 * time.Hour)
		if n := m.fill("ann"); n == 0 {
			t.Errorf("on day %d the token can add nothing", day)
		}
	}
	if n := m.fill("bob"); n == 0 {
		t.Error("the patient has taken all")
	}
}

func TestInstancesOfADeploymentLeaveRoomForOthers(t *testing.T) {
	m := newShop(withoutTwin{t})
	m.deployed("d1")
	m.deployed("d2")
	m.fsm.MaxState = 100_000
	attach := func(deployment string, n int) *commandpb.Command {
		return m.by(node1, &commandpb.InstanceAttach{Instance: &deploymentpb.Instance{
			Id: fmt.Sprint(deployment, n), DeploymentId: deployment, NodeId: "n1", NodeBoot: "boot1", Generation: 1,
		}})
	}
	attached := 0
	var err error
	for ; err == nil && attached < 1000; attached++ {
		m.ok(m.apply(attach("d1", attached))[0])
		err = m.fsm.Check(attach("d1", attached+1), m.now)
	}
	if !errs.Is(err, errs.Exhausted) || attached < 50 {
		t.Errorf("after %d instances: %v", attached, err)
	}
	if err := m.fsm.Check(attach("d1", 0), m.now); err != nil {
		t.Errorf("a known instance: %v", err)
	}
	if err := m.fsm.Check(attach("d2", 0), m.now); err != nil {
		t.Errorf("another deployment: %v", err)
	}
	if err := m.fsm.Check(attach("d1", attached+1), m.now.Add(time.Hour)); err != nil {
		t.Errorf("an hour later: %v", err)
	}
}
