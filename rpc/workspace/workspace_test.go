package workspace

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/backuppb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/api/workspacepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// shop is a project whose workspace staging has a variable.
type shop struct {
	*testing.T
	f      *rpctest.Fixture
	server *rpctest.Server
}

func newShop(t *testing.T) shop {
	f := rpctest.New(t)
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
	s := shop{t, f, f.Serve(New(Config{State: f.State(), Keyring: f.Keyring}))}
	s.set("shop", "", "staging", "THEME", "dark")
	return s
}

func (s shop) seal(text string, aad []byte) []byte {
	sealed, err := s.f.Keyring.Seal([]byte(text), aad, ids.New())
	must.NoError(s, err)
	return sealed
}

func (s shop) set(project, app, workspace, name, value string) {
	scope := &configpb.Scope{Project: project, App: app, Workspace: workspace}
	change := &configpb.Change{Scope: scope, Name: name, Sealed: s.seal(value, state.ConfigAAD(scope, name))}
	s.f.Do(&commandpb.Command_ConfigSet{ConfigSet: &commandpb.ConfigSet{Changes: []*configpb.Change{change}}})
}

// environment returns what the app gets in a workspace.
func (s shop) environment(workspace string) map[string]string {
	list, _ := s.f.Store.Read().EffectiveConfig(&apppb.Ref{Project: "shop", App: "web", Workspace: workspace}, "")
	values := map[string]string{}
	for _, v := range list {
		value, err := s.f.Keyring.Open(v.GetSealed(), state.ConfigAAD(v.GetScope(), v.GetName()))
		must.NoError(s, err)
		values[v.GetName()] = string(value)
	}
	return values
}

// addDatabase gives staging a database whose store has a key.
func (s shop) addDatabase(password string) {
	secrets, err := proto.Marshal(&databasepb.Secrets{Password: password, Store: &backuppb.Store{SecretAccessKey: "key"}})
	must.NoError(s, err)
	s.f.Do(&commandpb.Command_DatabaseApply{DatabaseApply: &commandpb.DatabaseApply{
		Database: &databasepb.Database{
			Id:     "db",
			App:    &apppb.Ref{Project: "shop", App: "db", Workspace: "staging"},
			Spec:   &databasepb.Spec{Engine: "postgres"},
			Sealed: s.seal(string(secrets), state.DatabaseAAD("db")),
		},
		EntrypointToken: &authpb.Token{Id: "entrypoint"},
		LockToken:       &authpb.Token{Id: "lock"},
	}})
}

func (s shop) job(operation jobpb.Operation, workspace string, at *timestamppb.Timestamp) workspacepb.WorkspaceServiceClient {
	work := &jobpb.ForkWork{From: "staging", At: at}
	_, token := s.f.Job(&jobpb.Spec{Operation: operation, Project: "shop", Workspace: workspace, Fork: work})
	return workspacepb.NewWorkspaceServiceClient(s.server.Dial(token))
}

// fork begins a fork of staging, and copies its settings.
func (s shop) fork(workspace string, at *timestamppb.Timestamp) (api workspacepb.WorkspaceServiceClient, warnings []string) {
	api = s.job(jobpb.Operation_OPERATION_WORKSPACE_FORK, workspace, at)
	_, err := api.BeginFork(s.Context(), &workspacepb.BeginForkRequest{})
	must.NoError(s, err)
	request := &workspacepb.CopySettingsRequest{}
	for more := true; more; more = request.After != "" {
		ctx := rpctest.WithRequestID(s.Context(), ids.New())
		_, err := api.CopySettings(ctx, request) // This answer is lost.
		must.NoError(s, err)
		answer, err := api.CopySettings(ctx, request)
		must.NoError(s, err)
		warnings = append(warnings, answer.GetWarnings()...)
		request.After = answer.GetNext()
	}
	return api, warnings
}

func TestForkGetsTheVariablesOfItsSource(t *testing.T) {
	s := newShop(t)
	s.addDatabase("s3cret")
	s.set("shop", "web", "staging", "URL", "postgresql://app:s3cret@db/app")
	s.set("", "", "staging", "REGION", "eu")
	s.set("", "", "staging", "LEVEL", "overridden")
	s.set("shop", "", "", "LEVEL", "info")
	s.set("shop", "", "default", "OTHER", "production")
	s.set("shop", "web", "staging", "MAIL", "real")
	s.set("shop", "", "try", "MAIL", "sandbox")

	_, warnings := s.fork("try", nil)
	want := map[string]string{"THEME": "dark", "REGION": "eu", "LEVEL": "info", "MAIL": "sandbox"}
	if got := s.environment("try"); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if len(warnings) != 1 || !strings.HasPrefix(warnings[0], "URL is not copied") {
		t.Errorf("the warnings are %q", warnings)
	}
}

func TestLargeSettingsAreCopiedInParts(t *testing.T) {
	s := newShop(t)
	for i := range 8 {
		s.set("shop", "", "staging", fmt.Sprint("V", i), strings.Repeat("x", 50_000))
	}
	s.set("shop", "web", "staging", "THEME", "light")
	s.f.OnApply(func(c *commandpb.Command) error {
		if size := proto.Size(c); size > 2*batchSize {
			t.Errorf("a command has %d bytes", size)
		}
		return nil
	})
	s.fork("try", nil)
	if !maps.Equal(s.environment("try"), s.environment("staging")) {
		t.Error("the variables differ")
	}
}

func TestOnlyAJobThatIsForkingReadsTheSource(t *testing.T) {
	s := newShop(t)
	s.addDatabase("s3cret")
	isRefused := func(api workspacepb.WorkspaceServiceClient) {
		t.Helper()
		_, err := api.GetSources(t.Context(), &workspacepb.GetSourcesRequest{})
		rpctest.WantError(t, err, errs.PermissionDenied)
		_, err = api.CopySettings(t.Context(), &workspacepb.CopySettingsRequest{})
		rpctest.WantError(t, err, errs.PermissionDenied)
		_, err = api.Inspect(t.Context(), &workspacepb.InspectRequest{Project: "shop", Workspace: "staging"})
		rpctest.WantError(t, err, errs.PermissionDenied)
		_, err = api.Forget(t.Context(), &workspacepb.ForgetRequest{})
		rpctest.WantError(t, err, errs.PermissionDenied)
	}
	up := s.job(jobpb.Operation_OPERATION_UP, "other", nil)
	_, err := up.BeginFork(t.Context(), &workspacepb.BeginForkRequest{})
	rpctest.WantError(t, err, errs.PermissionDenied)
	isRefused(up)

	for workspace, at := range map[string]*timestamppb.Timestamp{"now": nil, "past": timestamppb.Now()} {
		api, _ := s.fork(workspace, at)
		answer, err := api.GetSources(t.Context(), &workspacepb.GetSourcesRequest{})
		must.NoError(t, err)
		if hasKey := answer.GetSources()[0].GetStore() != nil; hasKey != (at != nil) {
			t.Errorf("the fork %q gets %v", workspace, answer)
		}
		_, err = api.FinishFork(t.Context(), &workspacepb.FinishForkRequest{})
		must.NoError(t, err)
		isRefused(api)
	}
}

func TestOldDataGetsTheSecretOfItsTime(t *testing.T) {
	at := func(second int64) *timestamppb.Timestamp { return &timestamppb.Timestamp{Seconds: second} }
	secret := &projectpb.GeneratedSecret{Values: []*projectpb.SecretValue{
		{Number: 1, CreatedAt: at(10)}, {Number: 2, CreatedAt: at(20)},
	}}
	for when, want := range map[*timestamppb.Timestamp]uint32{nil: 2, at(5): 2, at(10): 1, at(19): 1, at(20): 2} {
		if got := valueAt(secret, when).GetNumber(); got != want {
			t.Errorf("at %v: value %d, want %d", when, got, want)
		}
	}
}

func TestAValueForPreviewsTakesThePlaceOfTheSources(t *testing.T) {
	s := newShop(t)
	s.set("shop", "web", "staging", "KEY", "live")
	s.set("shop", "", configpb.AllPreviews, "KEY", "test")
	s.f.EmptyPreview("shop", 7)
	for workspace, key := range map[string]string{"pr-7": "test", "try": "live"} {
		s.fork(workspace, nil)
		if got := s.environment(workspace); !maps.Equal(got, map[string]string{"THEME": "dark", "KEY": key}) {
			t.Errorf("%s gets %v", workspace, got)
		}
	}
}

func TestLoginsToOutsideDatabasesAreWithheldUntilTheyAreChosen(t *testing.T) {
	s := newShop(t)
	s.set("shop", "web", "staging", "ORDERS", "mysql://shop:word@orders.example.com/staging")
	s.set("shop", "", "", "PGHOST", "10.1.2.3")
	s.set("shop", "", "", "PGPASSWORD", "word")
	s.f.EmptyPreview("shop", 7)
	for workspace, count := range map[string]int{"pr-7": 1, "try": 3} {
		_, warnings := s.fork(workspace, nil)
		if got := s.environment(workspace); len(warnings) != count || !maps.Equal(got, map[string]string{"THEME": "dark"}) {
			t.Errorf("%s gets %v, with the warnings %q", workspace, got, warnings)
		}
		s.set("shop", "", workspace, "PGHOST", "10.1.2.3")
		if s.environment(workspace)["PGHOST"] == "" {
			t.Errorf("%s lacks its own value", workspace)
		}
	}
	if got := s.environment("staging"); len(got) != 4 {
		t.Errorf("the source has only %v", got)
	}
}
