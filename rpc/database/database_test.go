package database_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/backuppb"
	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/lockpb"
	"waypoint/database"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/token"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"

	rpcdatabase "waypoint/rpc/database"
)

// shop is a cluster with a job that is about to create the database "db".
type shop struct {
	*rpctest.Fixture
	server *rpctest.Server
	job    databasepb.DatabaseServiceClient
	req    *databasepb.ApplyDatabaseRequest
}

func newShop(t *testing.T) *shop {
	s := &shop{Fixture: rpctest.New(t)}
	s.server = s.Serve(rpcdatabase.New(rpcdatabase.Config{
		State: s.State(), Keyring: s.Keyring, Servers: s.Servers, Now: time.Now,
		Lock: func(*state.Tx) database.Lock { return database.Lock{Addrs: []string{"127.0.0.1:9702"}} },
	}))
	s.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
	fence, text := s.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_NOOP, Project: "shop", Workspace: "default"})
	s.job = s.as(text)
	s.req = &databasepb.ApplyDatabaseRequest{
		Fence: fence, Id: ids.New(), App: &apppb.Ref{Project: "shop", App: "db"}, State: databasepb.State_STATE_CREATING,
		Spec: &databasepb.Spec{Engine: "postgres", BackupEvery: durationpb.New(time.Hour), Placement: &databasepb.Placement{
			Members: []*databasepb.Member{{Name: "db-1", Host: "n1"}, {Name: "db-2", Host: "n2"}, {Name: "db-3", Host: "n3"}},
		}},
		Secrets: &databasepb.Secrets{EntrypointToken: token.New().Text(ids.New()), LockToken: token.New().Text(ids.New()), Password: "hush", AdminPassword: "root"},
	}
	return s
}

func (s *shop) as(token string) databasepb.DatabaseServiceClient {
	return databasepb.NewDatabaseServiceClient(s.server.Dial(token))
}

func (s *shop) apply(t *testing.T) {
	t.Helper()
	_, err := s.job.ApplyDatabase(t.Context(), s.req)
	must.NoError(t, err)
}

// publish sets a key of Patroni, with a lease unless that is 0.
func (s *shop) publish(t *testing.T, name, value string, lease int64) {
	t.Helper()
	put := &lockpb.RequestOp_RequestPut{RequestPut: &lockpb.PutRequest{Key: []byte("/service/" + s.req.GetId() + "/" + name), Value: []byte(value), Lease: lease}}
	kinds := []commandpb.Kind{&commandpb.Command_LockTxn{LockTxn: &commandpb.LockTxn{Txn: &lockpb.TxnRequest{Success: []*lockpb.RequestOp{{Request: put}}}}}}
	if lease != 0 && s.Store.Read().LockLease(s.req.GetId(), lease) == nil {
		kinds = append([]commandpb.Kind{&commandpb.Command_LockGrant{LockGrant: &commandpb.LockGrant{Id: lease, Ttl: 20}}}, kinds...)
	}
	for _, kind := range kinds {
		_, err := s.Apply(t.Context(), &commandpb.Command{RequestId: ids.New(), TokenId: s.Store.Read().Database(s.req.GetId()).GetLockTokenId(), Kind: kind})
		must.NoError(t, err)
	}
}

// attach connects the instance of a member to the server.
func (s *shop) attach(member string) {
	s.Do(&commandpb.Command_InstanceAttach{InstanceAttach: &commandpb.InstanceAttach{Instance: &deploymentpb.Instance{
		Id: ids.New(), DeploymentId: s.req.GetId(), NodeId: s.NodeID, NodeBoot: s.BootID, Generation: 1, Host: member,
	}}})
}

// start records the database as ready, with three members that run and of which db-1 is the primary.
func (s *shop) start(t *testing.T) {
	t.Helper()
	s.apply(t)
	s.req.State = databasepb.State_STATE_READY
	s.apply(t)
	for i, role := range []string{"master", "replica", "replica"} {
		value := fmt.Sprintf(`{"role": %q, "state": "running", "timeline": 1, "xlog_location": %d, "tags": {"task": "task-%d"}}`, role, 100-i, i+1)
		s.attach(fmt.Sprint("db-", i+1))
		s.publish(t, fmt.Sprint("members/db-", i+1), value, int64(i+1))
	}
	s.publish(t, "leader", "db-1", 1)
}

func (s *shop) hasSummary(t *testing.T, want string, healthy bool) *databasepb.Status {
	t.Helper()
	answer, err := s.job.ListDatabases(t.Context(), &databasepb.ListDatabasesRequest{})
	must.NoError(t, err)
	got := answer.GetDatabases()[0]
	if got.GetSummary() != want || got.GetHealthy() != healthy {
		t.Errorf("got %q, healthy: %v; want %q", got.GetSummary(), got.GetHealthy(), want)
	}
	return got
}

func TestSecretsReachOnlyThoseWhoNeedThem(t *testing.T) {
	s := newShop(t)
	s.apply(t)
	row, err := proto.Marshal(s.Store.Read().Database(s.req.GetId()))
	if err != nil || bytes.Contains(row, []byte("hush")) {
		t.Errorf("the row has the password, or: %v", err)
	}
	if got := s.hasSummary(t, "being created", false); len(got.GetDatabase().GetSealed()) > 0 {
		t.Error("the status has the sealed secrets")
	}
	job := func(app, workspace string) string {
		_, text := s.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_NOOP, Project: "shop", App: app, Workspace: workspace})
		return text
	}
	for name, c := range map[string]struct {
		token        string
		secrets, url errs.Kind
	}{
		"developer":         {s.UserWith(authpb.Role_ROLE_DEVELOPER, "shop"), 0, errs.PermissionDenied},
		"viewer":            {s.UserWith(authpb.Role_ROLE_VIEWER), errs.PermissionDenied, errs.PermissionDenied},
		"stranger":          {s.UserWith(authpb.Role_ROLE_DEVELOPER, "blog"), errs.NotFound, errs.PermissionDenied},
		"job of an app":     {job("web", "default"), errs.PermissionDenied, 0},
		"another workspace": {job("", "staging"), errs.NotFound, errs.NotFound},
		"its entrypoint":    {s.req.GetSecrets().GetEntrypointToken(), errs.PermissionDenied, errs.PermissionDenied},
	} {
		secrets, err := s.as(c.token).GetSecrets(t.Context(), &databasepb.GetSecretsRequest{Id: s.req.GetId()})
		if kind := errs.KindOf(errs.FromStatus(err)); kind != c.secrets || err == nil && !proto.Equal(secrets.GetSecrets(), s.req.GetSecrets()) {
			t.Errorf("%s asks for the secrets: %v, %v", name, secrets, err)
		}
		url, err := s.as(c.token).GetURL(t.Context(), &databasepb.GetURLRequest{Id: s.req.GetId()})
		if kind := errs.KindOf(errs.FromStatus(err)); kind != c.url || err == nil && url.GetUrl() != "postgresql://app:hush@db:5432/app?sslmode=disable" {
			t.Errorf("%s asks for the URL: %v, %v", name, url, err)
		}
	}
}

func TestMalformedDatabasesAreRefused(t *testing.T) {
	s := newShop(t)
	for want, change := range map[string]func(*databasepb.ApplyDatabaseRequest){
		"not a ULID":        func(r *databasepb.ApplyDatabaseRequest) { r.Id = "x" },
		"needs a member":    func(r *databasepb.ApplyDatabaseRequest) { r.Spec.Placement = nil },
		"among the secrets": func(r *databasepb.ApplyDatabaseRequest) { r.Spec.Store = &backuppb.Store{SecretAccessKey: "k"} },
		"line end":          func(r *databasepb.ApplyDatabaseRequest) { r.Secrets.Store = &backuppb.Store{SecretAccessKey: "k\n"} },
		"malformed":         func(r *databasepb.ApplyDatabaseRequest) { r.Secrets.LockToken = token.New().Text("node:n1") },
		"needs its secrets": func(r *databasepb.ApplyDatabaseRequest) { r.Secrets = nil },
	} {
		req := proto.CloneOf(s.req)
		change(req)
		_, err := s.job.ApplyDatabase(t.Context(), req)
		rpctest.WantError(t, err, errs.Invalid, want)
	}
}

func TestReportsFromBeforeAPowerLossDoNotCount(t *testing.T) {
	s := newShop(t)
	s.start(t)
	s.publish(t, "sync", `{"leader": "db-1", "sync_standby": "db-3"}`, 0)
	s.hasSummary(t, "3 of 3 members, primary on n1", true)

	// A server that starts marks the instances of its earlier boots as lost. The leases stay.
	s.Lead(&commandpb.Command_NodeLost{NodeLost: &commandpb.NodeLost{NodeId: s.NodeID, BootId: s.BootID}})
	status := s.hasSummary(t, "no primary; db-1 on n1: not connected; db-2 on n2: not connected; db-3 on n3: not connected", false)
	if !status.Member("db-1").GetUnconfirmed() {
		t.Errorf("jobs would take db-1 for down: %v", status)
	}
	s.attach("db-1")
	s.attach("db-3")
	s.hasSummary(t, "2 of 3 members, primary on n1; db-2 on n2: not connected", false)
}

func TestAMemberThatHasEndedLosesItsLock(t *testing.T) {
	s := newShop(t)
	s.start(t)
	s.hasSummary(t, "3 of 3 members, primary on n1; no replica is in sync", false)
	s.publish(t, "sync", `{"leader": "db-1", "sync_standby": "db-3"}`, 0)
	status := s.hasSummary(t, "3 of 3 members, primary on n1", true)
	if m := status.With(databasepb.Role_ROLE_SYNC_REPLICA); m.GetMember().GetName() != "db-3" || m.GetLagBytes() != 2 || strings.Contains(status.String(), "task-") {
		t.Errorf("the status is %v", status)
	}

	_, text := s.Token(authpb.TokenKind_TOKEN_KIND_RUNNER, "runner")
	report := func(id, task string, destroyed bool) {
		t.Helper()
		answer, err := s.as(text).ReportContainer(t.Context(), &databasepb.ReportContainerRequest{Id: id, Task: task})
		if err != nil || answer.GetDestroyed() != destroyed {
			t.Errorf("report %q: %v, %v", task, answer, err)
		}
	}
	report(s.req.GetId(), "", false)
	report(s.req.GetId(), "an earlier task", false)
	report(ids.New(), "task-1", false)
	s.hasSummary(t, "3 of 3 members, primary on n1", true)
	report(s.req.GetId(), "task-1", false)
	s.hasSummary(t, "no primary; db-1 on n1: not reporting; db-2 on n2: waiting for a primary; db-3 on n3: waiting for a primary", false)

	s.req.State = databasepb.State_STATE_DESTROYING
	s.apply(t)
	report(s.req.GetId(), "", true)
	_, err := s.job.DeleteDatabase(t.Context(), &databasepb.DeleteDatabaseRequest{Fence: s.req.GetFence(), Id: s.req.GetId()})
	must.NoError(t, err)
	report(s.req.GetId(), "", true)
}

func TestAFormerMemberKeepsItsDataWhileTheDatabaseHasNoPrimary(t *testing.T) {
	s := newShop(t)
	s.start(t)
	s.req.Spec.Placement.Vacated = []string{"n4"}
	s.apply(t)
	isToDelete := func(host string) bool {
		t.Helper()
		row, text := s.Token(authpb.TokenKind_TOKEN_KIND_RUNNER, "runner")
		row.Host = host
		s.Change(func(tx *state.WriteTx) { state.Put(tx, row) })

		answer, err := s.as(text).ReportContainer(t.Context(), &databasepb.ReportContainerRequest{Id: s.req.GetId()})
		must.NoError(t, err)
		return answer.GetDestroyed()
	}

	if former, present := isToDelete("n4"), isToDelete("n2"); !former || present {
		t.Errorf("the former member deletes its data: %t, and a present one: %t; want only the former", former, present)
	}

	s.publish(t, "members/db-1", `{"role": "replica", "state": "stopped"}`, 1)
	s.publish(t, "leader", "", 1)
	if isToDelete("n4") {
		t.Error("the former member deletes its data although the database has no primary")
	}

	// The runner of this job reports no release, and its proxies would not know the successor.
	if _, err := s.job.ApplyDatabase(t.Context(), s.req); !errs.Is(errs.FromStatus(err), errs.Conflict) {
		t.Errorf("the change of the database by an old runner = %v, want a conflict", err)
	}
}
