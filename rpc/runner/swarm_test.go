package runner_test

import (
	"bytes"
	"strings"
	"testing"

	"waypoint/api/authpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/rpctest"
	"waypoint/rpc/runner"
)

const joinToken = "SWMTKN-1-secret"

func TestOnlyJobsAboutTheSwarmGetTheJoinToken(t *testing.T) {
	f := rpctest.New(t)
	server := f.Serve(runner.New(runner.Config{Keyring: f.Keyring, State: f.State()}))
	_, token := f.Token(authpb.TokenKind_TOKEN_KIND_RUNNER, "runner")
	fence, text := f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_SWARM})
	other, strange := f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_NOOP})
	runner := runnerpb.NewRunnerServiceClient(server.Dial(token))
	own, stranger := runnerpb.NewRunnerServiceClient(server.Dial(text)), runnerpb.NewRunnerServiceClient(server.Dial(strange))
	swarm := &runnerpb.Swarm{Id: "S", Managers: []string{"10.0.0.1:2377"}, JoinToken: joinToken}
	set := func(by runnerpb.RunnerServiceClient, fence *deploymentpb.Fence, swarm *runnerpb.Swarm) errs.Kind {
		_, err := by.SetSwarm(t.Context(), &runnerpb.SetSwarmRequest{Fence: fence, Swarm: swarm})
		return errs.KindOf(errs.FromStatus(err))
	}
	for name, got := range map[string]errs.Kind{
		"of a runner":            set(runner, fence, swarm),
		"of another job":         set(stranger, fence, swarm),
		"of a job for itself":    set(stranger, other, swarm),
		"in the name of another": set(own, other, swarm),
		"in the name of no job":  set(own, nil, swarm),
	} {
		if got != errs.PermissionDenied {
			t.Errorf("a record %s: %v", name, got)
		}
	}
	if got := set(own, fence, &runnerpb.Swarm{Id: "S", Managers: []string{strings.Repeat("x", 17<<10)}, JoinToken: joinToken}); got != errs.Exhausted {
		t.Errorf("a large record: %v", got)
	}
	if got := set(own, fence, swarm); got != errs.KindOf(nil) {
		t.Fatalf("the record: %v", got)
	}
	if bytes.Contains(f.Store.Read().Secret(state.SwarmSecret), []byte(joinToken)) {
		t.Error("the join token is in the state")
	}

	get := func(by runnerpb.RunnerServiceClient, fence *deploymentpb.Fence) (*runnerpb.GetSwarmResponse, errs.Kind) {
		answer, err := by.GetSwarm(t.Context(), &runnerpb.GetSwarmRequest{Fence: fence})
		return answer, errs.KindOf(errs.FromStatus(err))
	}
	if answer, _ := get(own, fence); answer.GetSwarm().GetJoinToken() != joinToken || answer.GetServers() != 1 {
		t.Errorf("the job gets %v", answer)
	}
	if answer, _ := get(runner, nil); answer.GetSwarm().GetId() != "S" || answer.GetSwarm().GetJoinToken() != "" || len(answer.GetSwarm().GetJoinTokenHash()) != 32 {
		t.Errorf("a runner gets %v", answer)
	}
	if answer, kind := get(stranger, fence); kind != errs.PermissionDenied {
		t.Errorf("another job gets %v, %v", answer, kind)
	}
}
