package fsm_test

import (
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
)

// deployAPI deploys the shop's second app with volumes.
func (m *machine) deployAPI(id, tiedBy string, volumes ...string) {
	m.Helper()
	d := &deploymentpb.Deployment{Id: id, App: shopRef(), Storage: &deploymentpb.Storage{MountedCopies: volumes, TiedBy: tiedBy}}
	d.App.App = "api"
	m.ok(m.do(&commandpb.DeploymentCreate{Deployment: d}))
	m.ok(m.do(&commandpb.DeploymentFinish{Id: id}))
}

// dropCopies sets copies = 1 for a volume that has copies.
func (m *machine) dropCopies(id string) {
	m.Helper()
	m.ok(m.provide(id, &copiespb.ProvideRequest{Options: &copiespb.Options{Copies: 1}}))
	m.confirmers(id)
}

func TestAVolumeThatCannotLeaveHoldsNoOtherAppBack(t *testing.T) {
	for cause, prepare := range map[string]func(*machine){
		"one copy": func(m *machine) {
			m.dropCopies("cache")
			m.deployAPI("api1", "", "cache")
		},
		"beside a plain volume": func(m *machine) { m.deployAPI("api1", "volume scratch", "cache") },
		"never mounted":         func(m *machine) { m.confirmers("cache") },
		"no longer mounted": func(m *machine) {
			m.deployAPI("api1", "", "cache", "data")
			m.deployAPI("api2", "")
			m.confirmers("cache")
		},
	} {
		for event, happen := range map[string]func(*machine){
			"takeover": func(m *machine) { m.lose("a") },
			"move":     func(m *machine) { m.ok(m.move(&copiespb.MoveRequest{})) },
			"drain": func(m *machine) {
				m.ok(m.drain("a", manual))
				m.ok(m.lead(&commandpb.CopiesAdvance{Project: "shop", Workspace: "default"}))
			},
		} {
			t.Run(cause+", "+event, func(t *testing.T) {
				m := newStores(t).withCopies("cache", "data")
				m.ok(m.deployCopies("d1", "", "data"))
				prepare(m)
				if obstacle := m.store.Read().TakeoverObstacle(m.copies("data")); obstacle != "" {
					t.Errorf("the obstacle is %q", obstacle)
				}
				happen(m)
				m.copiesAre("data", "2 HANDOVER a[b c] []")
				if v := m.copies("cache"); v.GetGeneration() != 1 {
					t.Errorf("the cache has left: %v", v)
				}
				m.ok(m.provide("new", &copiespb.ProvideRequest{}))
				m.copiesAre("new", "1 OPENING b[] []")
			})
		}
	}
}

func TestANewVolumeDoesNotJoinAStrandedOne(t *testing.T) {
	m := newStores(t).withCopies("cache")
	m.dropCopies("cache")
	m.lose("a")
	m.ok(m.provide("data", &copiespb.ProvideRequest{}))
	m.copiesAre("data", "1 OPENING b[] []")
}

func TestTheVolumesOfAnAppStayTogether(t *testing.T) {
	m := newStores(t).withCopies("cache", "data", "uploads")
	m.dropCopies("cache")
	m.ok(m.deployCopies("d1", "", "data", "uploads"))
	m.deployAPI("api1", "", "uploads", "cache")
	m.lose("a")
	m.copiesAre("data", "1 ACTIVE a[b c] []")
	m.problemHas("together with volume cache")
}

func TestAllVolumesOfAWriterStayTogetherBeforeVersion6(t *testing.T) {
	m := newOldShop(t)
	m.ok(m.lead(&commandpb.NodeVersionRaise{Version: 5}))
	m.withMachines("a", "b", "c").withStores("a", "b", "c").withCopies("cache", "data")
	m.dropCopies("cache")
	m.ok(m.deployCopies("d1", "", "data"))
	m.lose("a")
	m.copiesAre("data", "1 ACTIVE a[b c] []")
}

func TestNoCopyIsOfferedOfAVolumeThatHasNone(t *testing.T) {
	m := newStores(t)
	m.ok(m.provide("data", &copiespb.ProvideRequest{Options: &copiespb.Options{Copies: 1}}))
	m.holds("data", "a", &copiespb.Holding{Writing: true})
	m.lose("a")
	m.problemHas("no other machine keeps it: bring a back")
}
