package problems_test

import (
	"slices"
	"strings"
	"testing"

	"waypoint/api/deploymentpb"
	"waypoint/api/nodepb"
	"waypoint/rpc/diagnosis/problems"
)

const siteKey = "app/shop/web/default/requests/"

// visit lets a server report the same outcomes for each step of the last two minutes.
func (w *world) visit(server string, step *nodepb.Outcomes) {
	site := &nodepb.SiteRequests{App: shop("web"), Steps: slices.Repeat([]*nodepb.Outcomes{step}, 6)}
	w.vitals["id-"+server].Vitals.Sites = []*nodepb.SiteRequests{site}
}

func (w *world) failVisitors() { w.visit("b", &nodepb.Outcomes{Answered: 1, Failed: 9}) }

// overload lets a server refuse most requests, which come from one crawler.
func (w *world) overload() {
	w.failVisitors()
	w.vitals["id-b"].Vitals.Sites[0].Overload = &nodepb.Overload{
		Refused:    500,
		Paths:      map[string]uint32{"/tags/*": 98, "/": 2},
		UserAgents: map[string]uint32{"Bot\n": 98, "Firefox": 2},
	}
}

func TestAFailingSiteIsNotToldBesideItsCause(t *testing.T) {
	for _, kind := range []problems.Kind{problems.AppDown, problems.DatabaseDown, problems.AppInMaintenance, problems.AppOverloaded} {
		w := newWorld(t)
		w.failVisitors()
		examples()[kind].raise(w)
		w.login(w.User).sees(nil, examples()[kind].key)
	}
}

func TestFailuresBeforeAnAppWasReadyAreOver(t *testing.T) {
	w := newWorld(t)
	w.failVisitors()
	for _, i := range w.Store.Read().InstancesOfDeployment("web") {
		edit(w, i, func(i *deploymentpb.Instance) { i.PhaseSince = in(day) })
	}
	w.login(w.User).sees(nil)
}

func TestTheRequestsOfAllServersCount(t *testing.T) {
	for want, other := range map[string]*nodepb.Outcomes{
		"56 of the last 60 requests":              {Waiting: 5},
		"shop/web fails the visitors of server b": {Answered: 100},
	} {
		w := newWorld(t)
		w.failVisitors()
		w.visit("c", other)
		if got := w.login(w.User).status(); !strings.Contains(got, want) {
			t.Errorf("the status lacks %q:\n%s", want, got)
		}
	}
}

func TestTheRowOfAFailingSiteIsMarked(t *testing.T) {
	w := newWorld(t)
	w.failVisitors()
	if got := w.login(w.User).status(); !strings.Contains(got, "\n!  shop/web") {
		t.Errorf("the status is:\n%s", got)
	}
}
