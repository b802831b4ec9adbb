package fsm_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

func toFile(change *configpb.Change, path string) *configpb.Change {
	change.File = &configpb.File{Path: path, Mode: 0o600}
	return change
}

func deleted(scope *configpb.Scope, name string) *configpb.Change {
	return &configpb.Change{Scope: scope, Name: name, Delete: true}
}

func changes(list ...*configpb.Change) *commandpb.ConfigSet {
	return &commandpb.ConfigSet{Changes: list}
}

func TestChangingOnlyAVariablesFileIsAChange(t *testing.T) {
	m := newShop(t)
	web := &configpb.Scope{Project: "shop", App: "web"}
	version := uint64(0)
	for _, c := range []struct {
		name string
		file *configpb.File
	}{
		{"a file", &configpb.File{Path: "/a", Mode: 0o600}},
		{"another path", &configpb.File{Path: "/b", Mode: 0o600}},
		{"another mode", &configpb.File{Path: "/b", Mode: 0o640}},
		{"another owner", &configpb.File{Path: "/b", Mode: 0o640, Owner: "app"}},
		{"the environment", nil},
	} {
		version++
		for _, again := range []bool{false, true} {
			change := set(web, "K", "same")
			change.File = c.file
			r := m.do(changes(change))
			if r.GetUnchanged() != again || r.GetVersion() != version || r.GetError().GetKind() != 0 {
				t.Errorf("%s, again %v: result is %v, want version %d", c.name, again, r, version)
			}
		}
		if v := m.store.Read().Variable(web, "K"); !proto.Equal(v.GetFile(), c.file) {
			t.Errorf("%s: the variable is %v", c.name, v)
		}
	}
}

func TestFilesOfOneScopeMustNotCollide(t *testing.T) {
	web := &configpb.Scope{Project: "shop", App: "web"}
	prod := &configpb.Scope{Project: "shop", App: "web", Workspace: "prod"}
	there := toFile(set(web, "A", "x"), "/etc/app")
	for name, c := range map[string]struct {
		set     *commandpb.ConfigSet
		refused bool
	}{
		"the same path":            {changes(toFile(set(web, "B", "x"), "/etc/app")), true},
		"a file in place of a dir": {changes(toFile(set(web, "B", "x"), "/etc")), true},
		"a dir in place of a file": {changes(toFile(set(web, "B", "x"), "/etc/app/b")), true},
		"two in one request":       {changes(toFile(set(web, "B", "x"), "/b"), toFile(set(web, "C", "x"), "/b")), true},
		"with others between them": {changes(toFile(set(web, "D", "x"), "/etc/app-b"), toFile(set(web, "C", "x"), "/etc/app/c"), toFile(set(web, "B", "x"), "/etc/app.b")), true},
		"only one of several":      {changes(set(web, "E", "x"), toFile(set(web, "D", "x"), "/etc/d"), toFile(set(prod, "C", "x"), "/c"), toFile(set(prod, "B", "x"), "/c/b")), true},
		"the other is moved away":  {changes(toFile(set(web, "B", "x"), "/etc/app"), toFile(set(web, "A", "x"), "/a")), false},
		"the other is deleted":     {changes(toFile(set(web, "B", "x"), "/etc/app"), deleted(web, "A")), false},
		"the other leaves the file system": {
			changes(toFile(set(web, "B", "x"), "/etc/app"), set(web, "A", "x")), false},
		"the same variable":     {changes(toFile(set(web, "A", "y"), "/etc/app")), false},
		"another path":          {changes(toFile(set(web, "B", "x"), "/etc/app.conf")), false},
		"another workspace":     {changes(toFile(set(prod, "B", "x"), "/etc/app")), false},
		"a wider scope":         {changes(toFile(set(nil, "B", "x"), "/etc/app")), false},
		"a deletion says where": {changes(toFile(deleted(web, "B"), "/etc/app")), false},
	} {
		t.Run(name, func(t *testing.T) {
			m := newShop(t)
			m.ok(m.do(changes(there)))
			result := m.do(c.set)
			if c.refused {
				m.refused(errs.Conflict, result)
				if text := result.GetError().GetMessage(); strings.HasPrefix(text, `variable "A"`) {
					t.Errorf("it blames the one that was there: %s", text)
				}
				if left := m.store.Read().ProjectVariables("shop"); len(left) != 1 {
					t.Errorf("a part was done: %v", left)
				}
			} else if result.GetError().GetKind() != 0 {
				t.Errorf("refused: %v", result.GetError())
			}
		})
	}
}

func TestConfigurationOfADeploymentIsSetBeforeItRuns(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(&commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{Id: "d", App: shopRef()}}))
	scope := state.DeploymentScope(shopRef(), "d")
	m.ok(m.do(changes(set(scope, "K", "x"), toFile(set(scope, "F", "x"), "/etc/app"))), "K", "F")
	for name, c := range map[string]struct {
		scope *configpb.Scope
		want  errs.Kind
	}{
		"an unknown deployment": {state.DeploymentScope(shopRef(), "none"), errs.NotFound},
		"another app":           {&configpb.Scope{Project: "shop", App: "api", Workspace: "default", Deployment: "d"}, errs.Invalid},
		"another workspace":     {&configpb.Scope{Project: "shop", App: "web", Workspace: "prod", Deployment: "d"}, errs.Invalid},
		"a deployment alone":    {&configpb.Scope{Deployment: "d"}, errs.Invalid},
	} {
		t.Run(name, func(t *testing.T) { m.refused(c.want, m.do(changes(set(c.scope, "K", "y")))) })
	}
	m.ok(m.do(&commandpb.DeploymentFinish{Id: "d"}))
	m.refused(errs.Conflict, m.do(changes(set(scope, "K", "y"))))
	m.refused(errs.Conflict, m.do(changes(deleted(scope, "K"))))
	if vars, _ := m.store.Read().EffectiveConfig(shopRef(), "d"); len(vars) != 2 {
		t.Errorf("the configuration is %v", vars)
	}
}

func TestDestroyedDeploymentsKeepTheirConfigurationForAWhile(t *testing.T) {
	m := newShop(t)
	for n := range 12 {
		id := fmt.Sprint("d", n)
		m.ok(m.do(&commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{Id: id, App: shopRef()}}))
		m.ok(m.do(changes(set(state.DeploymentScope(shopRef(), id), "K", "x"))))
	}
	for _, n := range []int{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 0} {
		m.ok(m.do(&commandpb.DeploymentDestroy{Id: fmt.Sprint("d", n)}))
	}
	for n := range 12 {
		scope := state.DeploymentScope(shopRef(), fmt.Sprint("d", n))
		if kept := m.store.Read().Variable(scope, "K") != nil; kept != (n >= 2) {
			t.Errorf("the configuration of deployment %d is kept: %v", n, kept)
		}
	}
}

func TestPolicyIsReplacedAsAWhole(t *testing.T) {
	m := newShop(t)
	policy := func(p *configpb.Policy) *commandpb.Result {
		m.pass(time.Second)
		return m.do(&commandpb.ConfigPolicySet{Project: "shop", App: "web", Policy: p})
	}
	before := m.store.Read().Project("shop")
	m.unchanged(policy(nil), "shop")
	m.unchanged(policy(&configpb.Policy{}), "shop")
	m.ok(policy(&configpb.Policy{Reload: configpb.Reload_RELOAD_SIGNAL, Signal: "HUP"}), "shop")
	m.unchanged(policy(&configpb.Policy{Reload: configpb.Reload_RELOAD_SIGNAL, Signal: "HUP"}), "shop")
	r := policy(&configpb.Policy{MaxUnavailable: "2"})
	row := m.store.Read().Project("shop")
	if r.GetVersion() != before.GetVersion()+2 || row.GetVersion() != r.GetVersion() || !row.GetUpdatedAt().AsTime().Equal(m.now) {
		t.Errorf("result %v, project %v", r, row)
	}
	if got := m.store.Read().ConfigPolicy("shop", "web"); !proto.Equal(got, &configpb.Policy{MaxUnavailable: "2"}) {
		t.Errorf("the policy is %v", got)
	}
	m.ok(m.do(&commandpb.ProjectApply{Name: "shop", Apps: []string{"worker"}}), "shop")
	if got := m.store.Read().ConfigPolicy("shop", "web"); got.GetMaxUnavailable() != "2" {
		t.Errorf("after another app came the policy is %v", got)
	}
	m.ok(policy(nil), "shop")
	if got := m.store.Read().ConfigPolicy("shop", "web"); got != nil {
		t.Errorf("restored, the policy is %v", got)
	}
	if before.GetApps()[0].GetConfigPolicy() != nil {
		t.Error("a row that readers hold was changed")
	}
	m.refused(errs.Invalid, m.do(&commandpb.ConfigPolicySet{Project: "shop"}))
	m.refused(errs.NotFound, m.do(&commandpb.ConfigPolicySet{Project: "shop", App: "none"}))
	m.refused(errs.NotFound, m.do(&commandpb.ConfigPolicySet{Project: "none", App: "web"}))
}

// Instances of an app with more would get none of it.
func TestConfigurationThatIsTooLargeForInstancesIsRefused(t *testing.T) {
	const value = 64 << 10
	m := newShop(withoutTwin{t})
	fill := func(scope *configpb.Scope, name string, count int) *commandpb.Result {
		var last *commandpb.Result
		for i := range count {
			last = m.do(changes(set(scope, fmt.Sprint(name, i), strings.Repeat("x", value))))
		}
		return last
	}
	shop, web := &configpb.Scope{Project: "shop"}, &configpb.Scope{Project: "shop", App: "web"}
	prod, all := &configpb.Scope{Project: "shop", Workspace: "prod"}, &configpb.Scope{}
	m.ok(fill(shop, "SHOP", 50))
	m.ok(fill(web, "WEB", 50))
	m.ok(fill(&configpb.Scope{Project: "shop", App: "api"}, "API", 50)) // no instance gets both
	m.ok(fill(all, "ALL", 20))
	for _, scope := range []*configpb.Scope{shop, web, prod, all} {
		refusal := fill(scope, "MORE", 8)
		m.refused(errs.Exhausted, refusal)
		for _, word := range []string{"of project shop", "8388608"} {
			if !strings.Contains(refusal.GetError().GetMessage(), word) {
				t.Errorf("%v: %q does not say %q", scope, refusal.GetError().GetMessage(), word)
			}
		}
		for i := range 8 {
			m.do(changes(deleted(scope, fmt.Sprint("MORE", i))))
		}
	}
	m.ok(m.do(changes(set(web, "WEB0", "smaller"))))
	m.ok(fill(all, "LAST", 7))
}
