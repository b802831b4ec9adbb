package serve_test

import (
	"testing"
	"time"

	"waypoint/api/authpb"
	_ "waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	_ "waypoint/api/configpb"
	_ "waypoint/api/deploymentpb"
	_ "waypoint/api/entrypointpb"
	_ "waypoint/api/execpb"
	"waypoint/api/jobpb"
	_ "waypoint/api/logspb"
	_ "waypoint/api/nodepb"
	"waypoint/api/policypb"
	_ "waypoint/api/projectpb"
	_ "waypoint/api/runnerpb"
	_ "waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/token"
	"waypoint/rpc/rpctest"
	"waypoint/rpc/serve"
	"waypoint/test/must"
)

// Calls every method of every service with every kind of credentials, and
// compares the result with the method's policy.
func TestAccess(t *testing.T) {
	f := rpctest.New(t)
	expiry := time.Now().Add(time.Hour)
	server := f.ServeWith(func(cfg *serve.Config) {
		cfg.Now = func() time.Time { return expiry } // an hour token has just expired
	}, rpctest.Everything{})
	methods := rpctest.Methods(server.GetServiceInfo())
	if len(rpctest.Own(methods)) < 49 {
		t.Fatalf("only %d methods are registered: a service is missing", len(rpctest.Own(methods)))
	}
	rpctest.Access(t, methods, callers(f, server, expiry))
}

func callers(f *rpctest.Fixture, server *rpctest.Server, expired time.Time) []rpctest.Caller {
	const none = policypb.Caller_CALLER_UNSPECIFIED
	list := []rpctest.Caller{
		{Name: "nobody", Conn: server.Dial(""), Kind: policypb.Caller_CALLER_ANONYMOUS},
		{Name: "the bootstrap user", Conn: server.Dial(f.User), Kind: policypb.Caller_CALLER_USER},
		{Name: "a viewer", Conn: server.Dial(f.UserWith(authpb.Role_ROLE_VIEWER)), Kind: policypb.Caller_CALLER_USER, Role: authpb.Role_ROLE_VIEWER},
		{Name: "a developer", Conn: server.Dial(f.UserWith(authpb.Role_ROLE_DEVELOPER, "shop")), Kind: policypb.Caller_CALLER_USER, Role: authpb.Role_ROLE_DEVELOPER},
		{Name: "a node", Conn: server.DialNode(ids.New()), Kind: policypb.Caller_CALLER_NODE},
		{Name: "a node that is not listed", Conn: server.DialCertificate(ids.New()), Kind: policypb.Caller_CALLER_ANONYMOUS},
		{Name: "garbage", Conn: server.Dial("garbage"), Kind: none},
		{Name: "another cluster's token", Conn: server.Dial(rpctest.New(f.TB()).User), Kind: none},
	}
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop"}})
	_, running := f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_BUILD, Project: "shop", Workspace: "default"})
	ended, over := f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_NOOP})
	f.Do(&commandpb.Command_JobFinish{JobFinish: &commandpb.JobFinish{Fence: ended, State: jobpb.State_STATE_SUCCEEDED}})
	list = append(list,
		rpctest.Caller{Name: "a job", Conn: server.Dial(running), Kind: policypb.Caller_CALLER_JOB},
		rpctest.Caller{Name: "a job that has ended", Conn: server.Dial(over), Kind: none},
		rpctest.Caller{Name: "another secret, job", Conn: server.Dial(token.New().Text(commandpb.JobTokenID(ended.GetJobId(), 1))), Kind: none},
	)
	for name, kind := range map[string]struct {
		token  authpb.TokenKind
		caller policypb.Caller
	}{
		"user":       {authpb.TokenKind_TOKEN_KIND_USER, policypb.Caller_CALLER_USER},
		"runner":     {authpb.TokenKind_TOKEN_KIND_RUNNER, policypb.Caller_CALLER_RUNNER},
		"entrypoint": {authpb.TokenKind_TOKEN_KIND_ENTRYPOINT, policypb.Caller_CALLER_ENTRYPOINT},
		"machine":    {authpb.TokenKind_TOKEN_KIND_MACHINE, policypb.Caller_CALLER_MACHINE},
		"database":   {authpb.TokenKind_TOKEN_KIND_DATABASE, none},
		"join":       {authpb.TokenKind_TOKEN_KIND_JOIN, none},
	} {
		_, valid := f.Token(kind.token, ids.New())
		row, revoked := f.Token(kind.token, ids.New())
		f.Revoke(row.GetId())
		_, old := f.TokenUntil(kind.token, ids.New(), expired)
		list = append(list,
			rpctest.Caller{Name: name, Conn: server.Dial(valid), Kind: kind.caller},
			rpctest.Caller{Name: "revoked " + name, Conn: server.Dial(revoked), Kind: none},
			rpctest.Caller{Name: "expired " + name, Conn: server.Dial(old), Kind: none},
			rpctest.Caller{Name: "another secret, " + name, Conn: server.Dial(token.New().Text(row.GetId())), Kind: none},
		)
	}
	return list
}

func TestJobsCredentialEndsWithTheTokenThatSubmittedIt(t *testing.T) {
	f := rpctest.New(t)
	server := f.Serve(rpctest.Everything{})
	row, _ := f.Token(authpb.TokenKind_TOKEN_KIND_USER, "ann")
	f.OnApply(func(cmd *commandpb.Command) error {
		if cmd.GetJobSubmit() != nil {
			cmd.TokenId = row.GetId()
		}
		return nil
	})
	_, job := f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_NOOP})
	call := func() error { return rpctest.Call(t.Context(), server.Dial(job), "/waypoint.job.JobService/Get") }
	must.NoError(t, call())
	f.Revoke(row.GetId())
	if err := call(); !errs.Is(err, errs.Unauthenticated) {
		t.Errorf("after the revocation: %v", err)
	}
}
