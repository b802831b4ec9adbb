package history

import (
	"cmp"
	"fmt"
	"testing"

	"waypoint/api/configpb"
	"waypoint/api/historypb"
	"waypoint/api/projectpb"
	"waypoint/rpc/rpctest"
)

func TestAPlanNamesTheValuesThatHaveChangedSinceItsTime(t *testing.T) {
	s := newShop(t)
	s.keep("MORNING", clock("09:00"), 0, "web/v2")
	deleted := func(project, workspace, name, until string) {
		rpctest.Put(s.Fixture, &configpb.EarlierValue{
			Kind: configpb.Kind_KIND_CONFIG, Scope: &configpb.Scope{Project: project, Workspace: workspace}, Name: name,
			Sealed: []byte("x"), Since: clock("07:00"), Until: clock(until),
		})
	}
	deleted("shop", "", "SHARED", "10:00")
	deleted("shop", "default", "OWN", "10:00")
	deleted("shop", "default", "EARLIER", "08:00")
	deleted("shop", "staging", "OTHER", "10:00")
	deleted("", "", "PROXY", "10:00")
	rpctest.Put(s.Fixture, &configpb.Variable{
		Scope: &configpb.Scope{Project: "shop"}, Name: "ERASED", Sealed: []byte("x"), UpdatedAt: clock("10:00"),
	})
	s.wants(&historypb.PlanRequest{Id: "MORNING"}, "MORNING: DATA_ROLLBACK",
		"since that time: OWN, SHARED. ",
		"run: waypoint config revert -project=shop -workspace=default -at=2030-01-02T09:00:00Z",
		"all projects have changed since that time: PROXY. ",
		"is not known: ERASED.")
}

func TestWhichChangedValuesAPlanNames(t *testing.T) {
	// changed returns the plan after a change of these values at 10:00.
	changed := func(s shop, req *request, values ...*configpb.EarlierValue) *historypb.Plan {
		s.keep("MORNING", clock("09:00"), 0)
		for _, v := range values {
			v.Kind, v.Since, v.Until = cmp.Or(v.GetKind(), configpb.Kind_KIND_CONFIG), clock("07:00"), clock("10:00")
			v.Scope = cmp.Or(v.GetScope(), &configpb.Scope{Project: "shop", Workspace: "default"})
			if !v.GetUnset() {
				v.Sealed = []byte("earlier")
			}
			rpctest.Put(s.Fixture, v)
		}
		return s.mustPlan(req)
	}

	eachShop(t, map[string]func(shop){
		"a revert would change the original of a copy": func(s shop) {
			own, global := &configpb.EarlierValue{Name: "OWN"}, &configpb.EarlierValue{Name: "ALL", Scope: &configpb.Scope{}}
			plan := changed(s, &request{As: "copy"}, own, global)
			s.says(plan, "OWN", true)
			s.says(plan, "ALL", true)
			s.says(plan, "config revert", false)
		},
		"old data needs no secret that was generated later, but may need a variable to be unset": func(s shop) {
			secret := &configpb.EarlierValue{Name: "secret", Kind: configpb.Kind_KIND_SECRET, Unset: true}
			variable := &configpb.EarlierValue{Name: "NEW", Unset: true}
			rpctest.Put(s.Fixture, &configpb.Variable{Scope: &configpb.Scope{Project: "shop", Workspace: "default"}, Name: "NEW", Sealed: []byte("x")})
			rpctest.Put(s.Fixture, &projectpb.GeneratedSecret{
				Project: "shop", Workspace: "default", Name: "secret", Values: []*projectpb.SecretValue{{Sealed: []byte("x")}},
			})
			s.says(changed(s, &request{}, secret, variable), "that time: NEW. ", true)
		},
		"the values of previews do not concern the site": func(s shop) {
			previews := &configpb.EarlierValue{Name: "PREVIEW", Scope: &configpb.Scope{Project: "shop", Workspace: configpb.AllPreviews}}
			s.says(changed(s, &request{}, previews), "PREVIEW", false)
		},
		"a sentence stays readable": func(s shop) {
			var many []*configpb.EarlierValue
			for i := range maxNamedValues + 3 {
				many = append(many, &configpb.EarlierValue{Name: fmt.Sprint("V", i)})
			}
			s.says(changed(s, &request{}, many...), "and 3 more", true)
		},
	})
}
