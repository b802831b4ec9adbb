package cluster

import (
	"net"
	"time"

	"waypoint/api/authpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/internal/ids"
	"waypoint/test/loopback"
)

// recordCopies registers a machine with a store, and lets a job of an existing project make a volume there.
func (g *group) recordCopies(project string) {
	g.t.Helper()
	ctx := g.context(time.Minute)
	addr, _, err := net.SplitHostPort(loopback.AnyPort()) // The leader asks the machine whether it is up.
	g.check(err)
	facts := &machinepb.Facts{BootId: "boot1", Store: &copiespb.StoreFacts{Key: make([]byte, 32), UsedBytes: 1, LimitBytes: 100}}
	_, err = g.machines(0, g.machineToken("a", addr)).Report(ctx, &machinepb.ReportRequest{Facts: facts})
	g.check(err)

	runnerToken, _ := g.newToken(authpb.TokenKind_TOKEN_KIND_RUNNER)
	session, err := runnerpb.NewRunnerServiceClient(g.dial(0, runnerToken).Conn()).Session(ctx)
	g.check(err)
	runner := &runnerpb.Runner{Id: ids.New(), Name: "a", Host: "a", Slots: 1, Generation: 1}
	g.check(session.Send(&runnerpb.Up{Kind: &runnerpb.Up_Hello{Hello: &runnerpb.Hello{Runner: runner}}}))
	spec := &jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_NOOP, Project: project, Workspace: "default", Target: &jobpb.Target{RunnerId: runner.GetId()},
	}
	_, err = jobpb.NewJobServiceClient(g.dial(0, g.Token).Conn()).Submit(ctx, &jobpb.SubmitRequest{Spec: spec})
	g.check(err)
	var assign *runnerpb.Assign
	for assign == nil {
		down, err := session.Recv()
		g.check(err)
		assign = down.GetAssign()
	}
	fence := &deploymentpb.Fence{JobId: assign.GetJob().GetId(), Attempt: assign.GetJob().GetAttempt()}
	_, err = copiespb.NewCopiesServiceClient(g.dial(0, assign.GetToken()).Conn()).Provide(ctx,
		&copiespb.ProvideRequest{Fence: fence, Name: "pictures", Writer: "a", Options: &copiespb.Options{Copies: 3}})
	g.check(err)
}
