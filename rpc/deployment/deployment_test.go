package deployment_test

import (
	"bytes"
	"strings"
	"testing"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/token"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

func TestBuildLeavesAnArtifact(t *testing.T) {
	n := start(t)
	ctx := t.Context()
	made, err := n.client.CreateBuild(ctx, &deploymentpb.CreateBuildRequest{App: web, Plugin: "exec"})
	if err != nil || made.GetBuild().GetSequence() != 1 || made.GetBuild().GetStatus() != deploymentpb.Status_STATUS_RUNNING || made.GetBuild().GetApp().GetWorkspace() != "default" {
		t.Fatalf("begun: %v %v", made, err)
	}
	done, err := n.client.FinishBuild(ctx, &deploymentpb.FinishBuildRequest{Id: made.GetBuild().GetId(), Artifact: artifact()})
	if err != nil || done.GetBuild().GetStatus() != deploymentpb.Status_STATUS_SUCCEEDED || string(done.GetArtifact().GetData()) != "data" {
		t.Fatalf("finished: %v %v", done, err)
	}
	newest, err := n.client.GetArtifact(ctx, &deploymentpb.GetArtifactRequest{App: web})
	if err != nil || newest.GetArtifact().GetId() != done.GetArtifact().GetId() || newest.GetArtifact().GetBuildId() != made.GetBuild().GetId() {
		t.Fatalf("newest: %v %v", newest, err)
	}
	if byID, err := n.client.GetArtifact(ctx, &deploymentpb.GetArtifactRequest{Id: newest.GetArtifact().GetId()}); err != nil || byID.GetArtifact().GetHost() != "a" {
		t.Fatalf("by id: %v %v", byID, err)
	}
	list, err := n.client.ListBuilds(ctx, &deploymentpb.ListBuildsRequest{})
	if err != nil || len(list.GetBuilds()) != 1 {
		t.Fatalf("list: %v %v", list, err)
	}
}

func TestFailureIsRecordedHoweverLong(t *testing.T) {
	n := start(t)
	made, err := n.client.CreateBuild(t.Context(), &deploymentpb.CreateBuildRequest{App: web, Plugin: "exec"})
	must.NoError(t, err)
	done, err := n.client.FinishBuild(t.Context(), &deploymentpb.FinishBuildRequest{Id: made.GetBuild().GetId(), Error: strings.Repeat("é", 10_000)})
	if err != nil || done.GetBuild().GetStatus() != deploymentpb.Status_STATUS_FAILED || done.GetArtifact() != nil {
		t.Fatalf("%v %v", done.GetBuild().GetStatus(), err)
	}
	if text := done.GetBuild().GetError(); len(text) > 4096 || !strings.HasSuffix(text, "é...") {
		t.Errorf("error of %d bytes ends with %q", len(text), text[len(text)-8:])
	}
}

func TestCreateDeploymentReturnsTokenAndServers(t *testing.T) {
	n := start(t)
	made := n.begun(true, 2)
	d := made.GetDeployment()
	if d.GetSequence() != 1 || d.GetStatus() != deploymentpb.Status_STATUS_RUNNING || d.GetInstances() != 2 {
		t.Errorf("deployment %v", d)
	}
	if len(made.GetServerAddrs()) == 0 || made.GetServerCa() != n.CAFingerprint() {
		t.Errorf("addresses %v, CA %q", made.GetServerAddrs(), made.GetServerCa())
	}
	id, hash, err := token.Parse(made.GetEntrypointToken())
	row := n.Store.Read().Token(id)
	if err != nil || id != d.GetTokenId() || row.GetSubject() != d.GetId() || row.GetKind() != authpb.TokenKind_TOKEN_KIND_ENTRYPOINT || !bytes.Equal(row.GetSecretHash(), hash) {
		t.Errorf("token %s, row %v, %v", id, row, err)
	}
	if bare := n.begun(false, 1); bare.GetEntrypointToken() != "" || bare.GetDeployment().GetTokenId() != "" {
		t.Errorf("a deployment without entrypoint has a token: %v", bare)
	}
}

func TestRetryOfADeploymentIsTheSameDeployment(t *testing.T) {
	n := start(t)
	req := &deploymentpb.CreateDeploymentRequest{App: web, Plugin: "local", ArtifactId: n.built().GetId(), Instances: 1, Entrypoint: true, EntrypointSecretHash: token.New().Hash()}
	ctx := rpctest.WithRequestID(t.Context(), ids.New())
	first, err := n.client.CreateDeployment(ctx, req)
	must.NoError(t, err)
	second, err := n.client.CreateDeployment(ctx, req)
	if err != nil || second.GetDeployment().GetId() != first.GetDeployment().GetId() {
		t.Errorf("second %v %v", second, err)
	}
	list, err := n.client.ListDeployments(t.Context(), &deploymentpb.ListDeploymentsRequest{App: web})
	if err != nil || len(list.GetDeployments()) != 1 {
		t.Errorf("list %v %v", list, err)
	}
}

func TestDestroyedDeploymentIsHiddenAndItsTokenRevoked(t *testing.T) {
	n := start(t)
	d := n.deployed(true, 1).GetDeployment()
	n.attach(d)
	got, err := n.client.GetDeployment(t.Context(), &deploymentpb.GetDeploymentRequest{Id: d.GetId()})
	if err != nil || got.GetArtifact().GetId() != d.GetArtifactId() || got.GetBuild().GetArtifactId() != d.GetArtifactId() {
		t.Fatalf("get: %v %v", got, err)
	}
	gone, err := n.client.DestroyDeployment(t.Context(), &deploymentpb.DestroyDeploymentRequest{Id: d.GetId()})
	if err != nil || gone.GetDeployment().GetStatus() != deploymentpb.Status_STATUS_DESTROYED {
		t.Fatalf("destroy: %v %v", gone, err)
	}
	if n.Store.Read().Token(d.GetTokenId()).GetRevokedAt() == nil {
		t.Error("its token still works")
	}
	for destroyed, want := range map[bool]int{false: 0, true: 1} {
		list, err := n.client.ListDeployments(t.Context(), &deploymentpb.ListDeploymentsRequest{App: web, Destroyed: destroyed})
		if err != nil || len(list.GetDeployments()) != want {
			t.Errorf("destroyed %v: %v %v", destroyed, list, err)
		}
		instances, err := n.client.ListInstances(t.Context(), &deploymentpb.ListInstancesRequest{DeploymentId: d.GetId(), Ended: destroyed})
		if err != nil || len(instances.GetInstances()) != want {
			t.Errorf("ended %v: %v %v", destroyed, instances, err)
		}
	}
}

func TestReleasePointsAtItsDeployment(t *testing.T) {
	n := start(t)
	d := n.deployed(false, 1).GetDeployment()
	release := n.released(d)
	if release.GetStatus() != deploymentpb.Status_STATUS_SUCCEEDED || release.GetDeploymentSequence() != 1 || release.GetUrl() != "http://web" {
		t.Errorf("release %v", release)
	}
	list, err := n.client.ListReleases(t.Context(), &deploymentpb.ListReleasesRequest{App: web})
	if err != nil || len(list.GetReleases()) != 1 {
		t.Errorf("list %v %v", list, err)
	}
	n.deployed(false, 1)
	all, err := n.client.ListDeployments(t.Context(), &deploymentpb.ListDeploymentsRequest{App: web})
	if err != nil || len(all.GetDeployments()) != 2 || len(all.GetServing()) != 1 || all.GetServing()[0] != d.GetId() {
		t.Errorf("list %v %v", all, err)
	}
}

func TestRestartIsRecordedInTheDeployment(t *testing.T) {
	n := start(t)
	client := deploymentpb.NewInstanceServiceClient(n.server.Dial(n.User))
	answer, err := client.Restart(t.Context(), &deploymentpb.RestartRequest{DeploymentId: n.deployed(true, 1).GetDeployment().GetId()})
	if err != nil || answer.GetDeployment().GetRestarts() != 1 {
		t.Errorf("restart: %v %v", answer, err)
	}
	_, err = client.Restart(t.Context(), &deploymentpb.RestartRequest{DeploymentId: "none"})
	rpctest.WantError(t, err, errs.NotFound, "none")
}

func TestJobsMakeRecordsOfTheirOwnAttemptOnly(t *testing.T) {
	n := start(t)
	own, text := n.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: web.GetProject()})
	other, _ := n.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: web.GetProject(), Workspace: "staging"})
	client := deploymentpb.NewDeploymentServiceClient(n.server.Dial(text))
	_, err := client.CreateBuild(t.Context(), &deploymentpb.CreateBuildRequest{App: web, Plugin: "exec"})
	rpctest.WantError(t, err, errs.Invalid, "no job")
	_, err = client.CreateBuild(t.Context(), &deploymentpb.CreateBuildRequest{App: web, Plugin: "exec", Fence: &deploymentpb.Fence{JobId: ids.New()}})
	rpctest.WantError(t, err, errs.Invalid, "attempt")
	_, err = client.CreateBuild(t.Context(), &deploymentpb.CreateBuildRequest{App: web, Plugin: "exec", Fence: other})
	rpctest.WantError(t, err, errs.PermissionDenied, "others")
	_, err = client.CreateBuild(t.Context(), &deploymentpb.CreateBuildRequest{App: web, Plugin: "exec", Fence: own})
	if err != nil {
		t.Error(err)
	}
}

func TestBadRecordsAreRefused(t *testing.T) {
	n := start(t)
	ctx := t.Context()
	large := make([]byte, 65<<10)
	for name, c := range map[string]struct {
		err  error
		kind errs.Kind
		word string
	}{
		"no app":             {errorOf(n.client.CreateBuild(ctx, &deploymentpb.CreateBuildRequest{Plugin: "exec"})), errs.Invalid, "project name"},
		"no plugin":          {errorOf(n.client.CreateBuild(ctx, &deploymentpb.CreateBuildRequest{App: web})), errs.Invalid, "plugin name"},
		"unknown project":    {errorOf(n.client.CreateBuild(ctx, &deploymentpb.CreateBuildRequest{App: &apppb.Ref{Project: "x", App: "y"}, Plugin: "exec"})), errs.NotFound, "x"},
		"no build":           {errorOf(n.client.FinishBuild(ctx, &deploymentpb.FinishBuildRequest{Artifact: artifact()})), errs.Invalid, "build"},
		"no artifact":        {errorOf(n.client.FinishBuild(ctx, &deploymentpb.FinishBuildRequest{Id: ids.New()})), errs.Invalid, "artifact"},
		"large artifact":     {errorOf(n.client.FinishBuild(ctx, &deploymentpb.FinishBuildRequest{Id: ids.New(), Artifact: &deploymentpb.Artifact{Plugin: "exec", Data: large}})), errs.Exhausted, "65536"},
		"deploy nothing":     {errorOf(token.CreateDeployment(ctx, n.client, &deploymentpb.CreateDeploymentRequest{App: web, Plugin: "local"})), errs.Invalid, "artifact"},
		"deploy the unknown": {errorOf(token.CreateDeployment(ctx, n.client, &deploymentpb.CreateDeploymentRequest{App: web, Plugin: "local", ArtifactId: ids.New()})), errs.NotFound, "artifact"},
		"too many":           {errorOf(token.CreateDeployment(ctx, n.client, &deploymentpb.CreateDeploymentRequest{App: web, Plugin: "local", ArtifactId: "x", Instances: 1 << 20})), errs.Exhausted, "instances"},
		"large data":         {errorOf(token.CreateDeployment(ctx, n.client, &deploymentpb.CreateDeploymentRequest{App: web, Plugin: "local", ArtifactId: "x", Data: large})), errs.Exhausted, "65536"},
		"two health checks in one": {errorOf(token.CreateDeployment(ctx, n.client, &deploymentpb.CreateDeploymentRequest{App: web, Plugin: "local", ArtifactId: "x",
			Service: &deploymentpb.Service{Health: &deploymentpb.HealthCheck{Http: "/", Tcp: true}}})), errs.Invalid, "exactly one"},
		"finish the unknown":       {errorOf(n.client.FinishDeployment(ctx, &deploymentpb.FinishDeploymentRequest{Id: ids.New()})), errs.NotFound, "deployment"},
		"destroy nothing":          {errorOf(n.client.DestroyDeployment(ctx, &deploymentpb.DestroyDeploymentRequest{})), errs.Invalid, "deployment"},
		"release nothing":          {errorOf(n.client.CreateRelease(ctx, &deploymentpb.CreateReleaseRequest{App: web, Plugin: "noop"})), errs.Invalid, "deployment"},
		"get the unknown":          {errorOf(n.client.GetDeployment(ctx, &deploymentpb.GetDeploymentRequest{Id: "x"})), errs.NotFound, "deployment list"},
		"artifact of nothing":      {errorOf(n.client.GetArtifact(ctx, &deploymentpb.GetArtifactRequest{App: web})), errs.NotFound, "waypoint build"},
		"instances of the unknown": {errorOf(n.client.ListInstances(ctx, &deploymentpb.ListInstancesRequest{DeploymentId: "x"})), errs.NotFound, "deployment list"},
		"bad filter":               {errorOf(n.client.ListReleases(ctx, &deploymentpb.ListReleasesRequest{App: &apppb.Ref{Workspace: "a b"}})), errs.Invalid, "workspace name"},
	} {
		t.Run(name, func(t *testing.T) { rpctest.WantError(t, c.err, c.kind, c.word) })
	}
}

// errorOf returns the error of a call that has no result.
func errorOf[A any](_ A, err error) error { return err }
