package exec

import (
	"context"
	"slices"

	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/api/jobpb"
	"waypoint/api/policypb"
	"waypoint/database"
	"waypoint/internal/access"
	"waypoint/rpc/call"
)

// forkSource returns the member of a database that a job reads for a fork, or nil if the session is about anything
// else. Such a job may run only the commands that copy the databases of its source, and these change no data.
func (s *Service) forkSource(ctx context.Context, open *execpb.Open) *deploymentpb.Instance {
	isExport := slices.Equal(open.GetArgv(), database.Command(database.ActionExport))
	isFlush := slices.Equal(open.GetArgv(), database.Command(database.ActionFlush))
	isChanges := slices.Equal(open.GetArgv(), database.Command(database.ActionChanges))
	if !(isExport || isFlush || isChanges) || open.GetStdin() != isChanges || open.GetTty() {
		return nil
	}
	tx, err := s.view(ctx)
	if err != nil {
		return nil // The ordinary check meets the error too, and reports it.
	}
	fork := tx.ForkMadeBy(call.From(ctx).Attempt.GetJobId())
	if fork == nil || isFlush != (fork.GetAt() != nil) {
		return nil
	}
	tx = tx.For(access.Everything())
	member := tx.Instance(open.GetInstanceId())
	app := tx.Database(member.GetDeploymentId()).GetApp()
	if app.GetProject() != fork.GetProject() || app.GetWorkspace() != fork.GetFrom() {
		return nil
	}
	// A resumed session runs the command with which it has begun, so it must be the job's own.
	if open.GetResume() != nil && tx.ExecSession(open.GetSessionId()).GetTokenId() != open.GetTokenId() {
		return nil
	}
	return member
}

// reaching returns a context in which the caller sees an instance of another workspace.
func reaching(ctx context.Context, instance *deploymentpb.Instance) context.Context {
	noteInstance(ctx, instance)
	app := instance.GetApp()
	scope := access.OfJob(&jobpb.Spec{Project: app.GetProject(), App: app.GetApp(), Workspace: app.GetWorkspace()})
	return call.With(ctx, &call.Info{Caller: policypb.Caller_CALLER_JOB, Scope: scope})
}
