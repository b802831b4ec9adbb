package exec_test

import (
	"testing"

	"waypoint/api/apppb"
	"waypoint/api/execpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
	"waypoint/test/sessiontest"
)

func TestJobReachesOnlyItsOwnApps(t *testing.T) {
	c := newCluster(t)
	_, token := sessiontest.Deploy(c.f)
	e := c.attach(t, c.b, token, "", 1)
	job, own := c.f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "default"})
	elsewhere, other := c.f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "staging"})
	for name, test := range map[string]struct {
		token string
		open  *execpb.Open
	}{
		"no job":              {own, &execpb.Open{App: sessiontest.Ref()}},
		"no job, an instance": {own, &execpb.Open{InstanceId: e.ID}},
		"another attempt":     {own, &execpb.Open{App: sessiontest.Ref(), JobId: job.GetJobId(), JobAttempt: 2}},
		"another job":         {other, &execpb.Open{App: sessiontest.Ref(), JobId: job.GetJobId(), JobAttempt: 1}},
		"another workspace":   {other, &execpb.Open{App: sessiontest.Ref(), JobId: elsewhere.GetJobId(), JobAttempt: 1}},
		"another app":         {other, &execpb.Open{InstanceId: e.ID, JobId: elsewhere.GetJobId(), JobAttempt: 1}},
	} {
		caller, _ := c.startAs(t, test.token, test.open)
		if _, err := caller.Recv(); !errs.Is(errs.FromStatus(err), errs.PermissionDenied) {
			t.Errorf("%s: %v", name, err)
		}
	}
	caller, _ := c.startAs(t, own, &execpb.Open{App: sessiontest.Ref(), JobId: job.GetJobId(), JobAttempt: 1})
	instance, _ := e.OpenExec()
	converse(t, caller, instance, e)
}

func TestJobConnectsOnlyToPortsOfItsOwnApps(t *testing.T) {
	c := newCluster(t)
	_, token := sessiontest.Deploy(c.f)
	e := c.attach(t, c.b, token, "", 1)
	_, own := c.f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "default"})
	_, other := c.f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "staging"})
	for _, open := range []*execpb.ForwardOpen{{App: sessiontest.Ref()}, {InstanceId: e.ID}} {
		for token, want := range map[string]errs.Kind{own: errs.Unavailable, other: errs.PermissionDenied} {
			stream, err := execpb.NewExecClient(c.a.Server.Dial(token)).Forward(t.Context())
			must.NoError(t, err)
			must.NoError(t, stream.Send(&execpb.ForwardInput{Open: open}))
			if _, err := stream.Recv(); !errs.Is(errs.FromStatus(err), want) {
				t.Errorf("%v: got %v, want %v", open, err, want)
			}
		}
	}
}

func TestOnlyItsJobEntersAHeldWorkspace(t *testing.T) {
	c := newCluster(t)
	_, token := sessiontest.Deploy(c.f)
	e := c.attach(t, c.b, token, "", 1)
	job, _ := c.f.BeginUpdate("shop", "default")
	for _, open := range []*execpb.Open{{App: &apppb.Ref{Project: "shop", App: "web"}}, {InstanceId: e.ID}} {
		caller, _ := c.startAs(t, c.f.User, open)
		_, err := caller.Recv()
		rpctest.WantError(t, errs.FromStatus(err), errs.Conflict, "held for an update")
	}
	id := c.f.Store.Read().Update("shop", "default").GetJobId()
	caller, _ := c.startAs(t, job, &execpb.Open{App: sessiontest.Ref(), JobId: id, JobAttempt: 1})
	instance, _ := e.OpenExec()
	converse(t, caller, instance, e)
}
