package instance_test

import (
	"crypto/sha256"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/databasepb"
	"waypoint/api/entrypointpb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
	"waypoint/test/sessiontest"
)

// setFile sets a variable of the app that goes to a file.
func setFile(t testing.TB, f *rpctest.Fixture, name, content string, file *configpb.File) {
	t.Helper()
	change := sealed(t, f, name, content)
	change.File = file
	f.Do(&commandpb.Command_ConfigSet{ConfigSet: &commandpb.ConfigSet{Changes: []*configpb.Change{change}}})
}

// sealed sets a variable of the app.
func sealed(t testing.TB, f *rpctest.Fixture, name, content string) *configpb.Change {
	t.Helper()
	envelope, err := f.Keyring.Seal([]byte(content), state.ConfigAAD(&configpb.Scope{Project: "shop", App: "web"}, name), ids.New())
	must.NoError(t, err)
	return &configpb.Change{Scope: &configpb.Scope{Project: "shop", App: "web"}, Name: name, Sealed: envelope}
}

func setPolicy(f *rpctest.Fixture, policy *configpb.Policy) {
	f.Do(&commandpb.Command_ConfigPolicySet{ConfigPolicySet: &commandpb.ConfigPolicySet{Project: "shop", App: "web", Policy: policy}})
}

func joined(t *testing.T, n *sessiontest.Node, token string) *sessiontest.Entrypoint {
	t.Helper()
	e := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{})
	e.Welcome()
	return e
}

// refresh makes the node read the newest state: another instance attaches and
// reports that it has that state's configuration, but with other content.
func refresh(t *testing.T, f *rpctest.Fixture, n *sessiontest.Node, token string) *sessiontest.Entrypoint {
	t.Helper()
	epoch, index := f.Store.Index()
	e := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{
		Have: &entrypointpb.HaveConfig{Epoch: epoch, Index: index, Hash: []byte("another")},
	})
	e.Welcome()
	return e
}

// checkHash compares a configuration's hash with that of its content.
func checkHash(t *testing.T, config *entrypointpb.Config) {
	t.Helper()
	content := proto.CloneOf(config)
	content.Epoch, content.Index, content.Hash = "", 0, nil
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(content)
	must.NoError(t, err)
	if want := sha256.Sum256(encoded); string(config.GetHash()) != string(want[:]) {
		t.Errorf("the hash is not that of %v", config)
	}
}

func TestInstanceGetsFilesAndEnvironment(t *testing.T) {
	f := rpctest.New(t)
	_, token := sessiontest.Deploy(f)
	sessiontest.SetConfig(t, f, "COLOR", "blue")
	setFile(t, f, "A", "one", &configpb.File{Path: "/etc/z", Mode: 0o600})
	setFile(t, f, "Z", "two\x00\n", &configpb.File{Path: "/etc/a", Mode: 0o640, Owner: "app:app"})
	e := joined(t, sessiontest.NewNode(t, f, nil), token)

	vars, config := e.Config()
	checkHash(t, config)
	want := []*entrypointpb.ConfigFile{
		{Name: "Z", Path: "/etc/a", Mode: 0o640, Owner: "app:app", Content: "two\x00\n"},
		{Name: "A", Path: "/etc/z", Mode: 0o600, Content: "one"},
	}
	if len(vars) != 1 || vars["COLOR"] != "blue" || len(config.GetFiles()) != 2 ||
		!proto.Equal(config.GetFiles()[0], want[0]) || !proto.Equal(config.GetFiles()[1], want[1]) {
		t.Errorf("config %v", config)
	}
	if config.GetReload() != entrypointpb.Reload_RELOAD_RESTART || config.GetSignal() != 0 {
		t.Errorf("without a policy: %v", config)
	}

	before := config.GetHash()
	setFile(t, f, "A", "one", &configpb.File{Path: "/etc/z", Mode: 0o644})
	if _, config = e.Config(); config.GetFiles()[1].GetMode() != 0o644 || string(config.GetHash()) == string(before) {
		t.Errorf("after a change of mode: %v", config)
	}
	checkHash(t, config)
	setFile(t, f, "A", "one", nil)
	if vars, config = e.Config(); vars["A"] != "one" || len(config.GetFiles()) != 1 {
		t.Errorf("after the file went back to the environment: %v", config)
	}
}

func TestPolicyChangeReachesInstances(t *testing.T) {
	f := rpctest.New(t)
	_, token := sessiontest.Deploy(f)
	sessiontest.SetConfig(t, f, "COLOR", "blue")
	e := joined(t, sessiontest.NewNode(t, f, nil), token)
	_, last := e.Config()
	for _, c := range []struct {
		policy *configpb.Policy
		reload entrypointpb.Reload
		signal int32
	}{
		{&configpb.Policy{Reload: configpb.Reload_RELOAD_SIGNAL, Signal: "HUP"}, entrypointpb.Reload_RELOAD_SIGNAL, 1},
		{&configpb.Policy{Reload: configpb.Reload_RELOAD_SIGNAL, Signal: "RTMIN+1"}, entrypointpb.Reload_RELOAD_SIGNAL, 35},
		{&configpb.Policy{Reload: configpb.Reload_RELOAD_NEXT_START}, entrypointpb.Reload_RELOAD_NEXT_START, 0},
		{&configpb.Policy{Reload: configpb.Reload_RELOAD_RESTART}, entrypointpb.Reload_RELOAD_RESTART, 0},
	} {
		setPolicy(f, c.policy)
		vars, config := e.Config()
		checkHash(t, config)
		if vars["COLOR"] != "blue" || config.GetReload() != c.reload || config.GetSignal() != c.signal ||
			string(config.GetHash()) == string(last.GetHash()) || config.GetIndex() <= last.GetIndex() {
			t.Errorf("with %v: config %v", c.policy, config)
		}
		last = config
	}
}

func TestInstancesHaveTheConfigurationOfTheirDeployment(t *testing.T) {
	f := rpctest.New(t)
	n := sessiontest.NewNode(t, f, nil)
	var older *sessiontest.Entrypoint
	for _, color := range []string{"blue", "green"} {
		id, token := sessiontest.Deploy(f)
		scope := state.DeploymentScope(sessiontest.Ref(), id)
		value, err := f.Keyring.Seal([]byte(color), state.ConfigAAD(scope, "COLOR"), ids.New())
		must.NoError(t, err)
		f.Do(&commandpb.Command_ConfigSet{ConfigSet: &commandpb.ConfigSet{Changes: []*configpb.Change{{Scope: scope, Name: "COLOR", Sealed: value}}}})
		e := joined(t, n, token)
		if vars, _ := e.Config(); vars["COLOR"] != color {
			t.Errorf("an instance of the %s deployment has %v", color, vars)
		}
		if older != nil {
			older.Sync() // nothing came before the pong
		}
		older = e
	}
}

func TestRestartOfADeploymentReachesItsInstances(t *testing.T) {
	f := rpctest.New(t)
	n := sessiontest.NewNode(t, f, nil)
	_, token := sessiontest.Deploy(f)
	other := joined(t, n, token)
	other.Config()
	id, token := sessiontest.Deploy(f)
	e := joined(t, n, token)
	_, before := e.Config()
	f.Do(&commandpb.Command_DeploymentRestart{DeploymentRestart: &commandpb.DeploymentRestart{Id: id}})
	_, config := e.Config()
	checkHash(t, config)
	if config.GetRestarts() != before.GetRestarts()+1 || string(config.GetHash()) == string(before.GetHash()) {
		t.Errorf("config %v after %v", config, before)
	}
	other.Sync()
}

func TestNothingIsSentWhenNothingChangedForTheInstance(t *testing.T) {
	f := rpctest.New(t)
	_, token := sessiontest.Deploy(f)
	file := &configpb.File{Path: "/etc/a", Mode: 0o600}
	setFile(t, f, "A", "one", file)
	setPolicy(f, &configpb.Policy{Reload: configpb.Reload_RELOAD_SIGNAL, Signal: "HUP"})
	n := sessiontest.NewNode(t, f, nil)
	e := joined(t, n, token)
	_, first := e.Config()

	setFile(t, f, "A", "one", file)                                                                         // sealed anew
	setPolicy(f, &configpb.Policy{Reload: configpb.Reload_RELOAD_SIGNAL, Signal: "1", MaxUnavailable: "2"}) // the same to an instance
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"other"}}})
	f.Do(&commandpb.Command_ConfigPolicySet{ConfigPolicySet: &commandpb.ConfigPolicySet{
		Project: "shop", App: "other", Policy: &configpb.Policy{Reload: configpb.Reload_RELOAD_NEXT_START},
	}})
	f.Do(&commandpb.Command_ConfigSet{ConfigSet: &commandpb.ConfigSet{Changes: []*configpb.Change{
		{Scope: &configpb.Scope{Project: "shop", App: "other"}, Name: "A", Sealed: []byte("of another app")},
	}}})
	refresh(t, f, n, token).Config()
	e.Sync()
	// What comes next is the next real change, with all of the above in it.
	sessiontest.SetConfig(t, f, "COLOR", "red")
	_, next := e.Config()
	if len(next.GetVariables()) != 1 || next.GetSignal() != 1 || !proto.Equal(next.GetFiles()[0], first.GetFiles()[0]) {
		t.Errorf("config %v", next)
	}
	// An instance that has it already is not sent it again.
	again := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{
		Have: &entrypointpb.HaveConfig{Epoch: next.GetEpoch(), Index: next.GetIndex(), Hash: next.GetHash()},
	})
	again.Welcome()
	again.Sync()
	sessiontest.SetConfig(t, f, "COLOR", "green")
	if vars, config := again.Config(); vars["COLOR"] != "green" || config.GetIndex() <= next.GetIndex() {
		t.Errorf("after a later change: %v", config)
	}
}

func TestOneBadValueKeepsTheWholeLastGoodConfig(t *testing.T) {
	f := rpctest.New(t)
	_, token := sessiontest.Deploy(f)
	sessiontest.SetConfig(t, f, "COLOR", "blue")
	var closed atomic.Bool
	var tried atomic.Int32
	n := sessiontest.NewNode(t, f, func(c *sessiontest.Config) {
		open := c.Open
		c.Open = func(envelope, aad []byte) ([]byte, error) {
			if closed.Load() && strings.HasSuffix(string(aad), "/KEY") {
				tried.Add(1)
				return nil, errors.New("no key opens it")
			}
			return open(envelope, aad)
		}
	})
	old := joined(t, n, token)
	_, good := old.Config()

	closed.Store(true)
	setFile(t, f, "KEY", "secret", &configpb.File{Path: "/etc/key", Mode: 0o600})
	sessiontest.SetConfig(t, f, "COLOR", "red")
	setPolicy(f, &configpb.Policy{Reload: configpb.Reload_RELOAD_NEXT_START})
	for before := tried.Load(); tried.Load() < before+2; { // one may have started before
		reads := tried.Load()
		refresh(t, f, n, token)
		wait.For(t, patience, "the node to read the newest state", func() bool { return tried.Load() > reads })
	}

	young := joined(t, n, token)
	if _, got := young.Config(); !proto.Equal(got, good) {
		t.Errorf("a new instance got %v, want the last good %v", got, good)
	}
	old.Sync() // got none of the three changes
	young.Sync()

	closed.Store(false)
	sessiontest.SetConfig(t, f, "COLOR", "green")
	for _, e := range []*sessiontest.Entrypoint{old, young} {
		vars, got := e.Config()
		if vars["COLOR"] != "green" || len(got.GetFiles()) != 1 || got.GetReload() != entrypointpb.Reload_RELOAD_NEXT_START {
			t.Errorf("when all can be decrypted again: %v", got)
		}
	}
}

// putVariables writes variables into the state as a restore does, which refuses none.
func putVariables(f *rpctest.Fixture, changes ...*configpb.Change) {
	f.Change(func(tx *state.WriteTx) {
		for _, c := range changes {
			state.Put(tx, &configpb.Variable{Scope: c.GetScope(), Name: c.GetName(), Sealed: c.GetSealed(), Version: 1})
		}
	})
	f.Do(&commandpb.Command_Noop{Noop: &commandpb.Noop{}}) // It raises the index.
}

func TestConfigThatIsTooBigIsNotSent(t *testing.T) {
	f := rpctest.New(t)
	_, token := sessiontest.Deploy(f)
	sessiontest.SetConfig(t, f, "COLOR", "blue")
	var tried atomic.Int32
	n := sessiontest.NewNode(t, f, func(c *sessiontest.Config) {
		open := c.Open
		c.Open = func(envelope, aad []byte) ([]byte, error) {
			if strings.HasSuffix(string(aad), "/HALF2") {
				tried.Add(1)
			}
			return open(envelope, aad)
		}
	})
	old := joined(t, n, token)
	_, good := old.Config()

	half := strings.Repeat("x", 4<<20)
	putVariables(f, sealed(t, f, "HALF1", half), sealed(t, f, "HALF2", half))
	for before := tried.Load(); tried.Load() < before+2; { // one may have started before
		reads := tried.Load()
		refresh(t, f, n, token)
		wait.For(t, patience, "the node to read the newest state", func() bool { return tried.Load() > reads })
	}
	young := joined(t, n, token)
	if _, got := young.Config(); !proto.Equal(got, good) {
		t.Errorf("a new instance got %d bytes, want the last good configuration", proto.Size(got))
	}
	old.Sync()
	young.Sync()

	f.Do(&commandpb.Command_ConfigSet{ConfigSet: &commandpb.ConfigSet{Changes: []*configpb.Change{
		sealed(t, f, "HALF1", "small"), sealed(t, f, "HALF2", "small"),
	}}})
	for _, e := range []*sessiontest.Entrypoint{old, young} {
		if vars, _ := e.Config(); vars["HALF1"] != "small" || vars["HALF2"] != "small" || vars["COLOR"] != "blue" {
			t.Errorf("when it is small again: %d variables", len(vars))
		}
	}
}

func TestNodeWithoutAnyGoodConfigSendsNone(t *testing.T) {
	f := rpctest.New(t)
	_, token := sessiontest.Deploy(f)
	sessiontest.SetConfig(t, f, "COLOR", "blue")
	f.Do(&commandpb.Command_ConfigSet{ConfigSet: &commandpb.ConfigSet{Changes: []*configpb.Change{
		{Scope: &configpb.Scope{Project: "shop", App: "web"}, Name: "KEY", Sealed: []byte("damaged")},
	}}})
	var tried atomic.Bool
	e := joined(t, sessiontest.NewNode(t, f, func(c *sessiontest.Config) {
		open := c.Open
		c.Open = func(envelope, aad []byte) ([]byte, error) {
			tried.Store(tried.Load() || string(envelope) == "damaged")
			return open(envelope, aad)
		}
	}), token)
	wait.For(t, patience, "the node to try the bad value", tried.Load)
	e.Sync()
	sessiontest.SetConfig(t, f, "COLOR", "green")
	f.Do(&commandpb.Command_ConfigSet{ConfigSet: &commandpb.ConfigSet{Changes: []*configpb.Change{
		{Scope: &configpb.Scope{Project: "shop", App: "web"}, Name: "KEY", Delete: true},
	}}})
	if vars, _ := e.Config(); vars["COLOR"] != "green" || len(vars) != 1 {
		t.Errorf("when the bad value is gone: %v", vars)
	}
}

// The files of members depend on the version of the node protocol, whose change wakes no watch.
func TestAMemberOfADatabaseStartsWithCurrentFiles(t *testing.T) {
	f := rpctest.New(t)
	var version atomic.Value
	version.Store("old")
	n := sessiontest.NewNode(t, f, func(cfg *sessiontest.Config) {
		cfg.MemberConfig = func(*state.Tx, string) (*entrypointpb.Config, error) {
			file := &entrypointpb.ConfigFile{Name: "settings", Content: version.Load().(string)}
			return &entrypointpb.Config{Files: []*entrypointpb.ConfigFile{file}}, nil
		}
	})
	sessiontest.Deploy(f) // for its project
	id := ids.New()
	ref := sessiontest.Ref()
	ref.App = "db"
	f.Do(&commandpb.Command_DatabaseApply{DatabaseApply: &commandpb.DatabaseApply{
		Database:        &databasepb.Database{Id: id, App: ref, Sealed: []byte("s"), Spec: &databasepb.Spec{Engine: "redis"}},
		EntrypointToken: &authpb.Token{Id: ids.New()},
		LockToken:       &authpb.Token{Id: ids.New()},
	}})
	_, token := f.Token(authpb.TokenKind_TOKEN_KIND_ENTRYPOINT, id)

	for _, want := range []string{"old", "new"} {
		version.Store(want)
		if _, config := joined(t, n, token).Config(); config.GetFiles()[0].GetContent() != want {
			t.Errorf("got %v, want %q", config.GetFiles(), want)
		}
	}
}
