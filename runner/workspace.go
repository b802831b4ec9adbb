package runner

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/workspacepb"
	"waypoint/errs"
	"waypoint/internal/amount"
)

// workspaceStage forks or destroys the job's workspace. It needs no project file, and each of its steps can be repeated.
type workspaceStage struct{ *operation }

func (s workspaceStage) api() workspacepb.WorkspaceServiceClient {
	return workspacepb.NewWorkspaceServiceClient(s.config.Client.Conn())
}

// fork copies the settings and the data of another workspace. For a rehearsal, it also starts that workspace's apps.
func (s workspaceStage) fork(ctx context.Context) error {
	if s.spec.GetRehearsal() && !s.attempt.registration.GetFork().GetIsRehearsal() {
		return errs.New(errs.Unimplemented, "%s", jobpb.RehearsalNeedsUpgrade)
	}
	if _, err := s.api().BeginFork(ctx, &workspacepb.BeginForkRequest{}); err != nil {
		return err
	}
	if s.attempt.registration.GetFork().GetComplete() {
		s.printf("an earlier attempt has copied everything\n")
		return nil
	}
	if _, err := volumeFork(s.operation, "").Sources(ctx); err != nil {
		return err // A volume has nothing of that time, which is better said before the databases are copied.
	}
	if err := s.stage("copy settings", "", func() (string, error) { return s.copySettings(ctx) }); err != nil {
		return err
	}
	if err := leftoverStage(s).removeStrays(ctx); err != nil {
		return err
	}
	checkpoint, err := s.forkData(ctx)
	if err != nil {
		return err
	}
	_, err = s.api().FinishFork(ctx, &workspacepb.FinishForkRequest{})
	if err != nil || !s.spec.GetRehearsal() {
		return err
	}
	return deployRecipes(ctx, s.operation, checkpoint, nil)
}

func (s workspaceStage) copySettings(ctx context.Context) (string, error) {
	request := &workspacepb.CopySettingsRequest{}
	for more := true; more; more = request.After != "" {
		answer, err := s.api().CopySettings(ctx, request)
		if err != nil {
			return "", err
		}
		for _, warning := range answer.GetWarnings() {
			s.printf("Warning: %s\n", warning)
		}
		request.After = answer.GetNext()
	}
	own := &workspacepb.InspectRequest{Project: s.spec.GetProject(), Workspace: s.spec.GetWorkspace()}
	answer, err := s.api().Inspect(ctx, own)
	if names := answer.GetContents().GetVariables(); len(names) > 0 {
		s.printf("variables: %s\n", strings.Join(names, ", "))
	}
	if names := answer.GetContents().GetSecrets(); len(names) > 0 {
		s.printf("generated secrets: %s\n", strings.Join(names, ", "))
	}
	variables := amount.Count(len(answer.GetContents().GetVariables()), "variable")
	secrets := amount.Count(len(answer.GetContents().GetSecrets()), "generated secret")
	return variables + ", " + secrets, err
}

// destroy removes all that the workspace has. The records go last, so that the next job finds what this one has left.
func (s workspaceStage) destroy(ctx context.Context) error {
	if err := s.destroyHere(ctx); err != nil {
		return err
	}
	if err := s.awaitBackups(ctx); err != nil {
		return err
	}
	if err := leftoverStage(s).run(ctx); err != nil {
		return err
	}
	return s.stage("delete records", "", func() (string, error) {
		_, err := s.api().Forget(ctx, &workspacepb.ForgetRequest{})
		return "workspace " + s.spec.GetWorkspace() + " is destroyed", err
	})
}

// destroyHere destroys the deployments and the databases of the workspace, except those that are bound to other hosts.
func (s workspaceStage) destroyHere(ctx context.Context) error {
	if err := s.destroyApps(ctx); err != nil {
		return err
	}
	return s.destroyDatabases(ctx, false)
}

// abandon ends the records of the deployments and databases whose hosts are not connected.
func (s workspaceStage) abandon(ctx context.Context) error {
	list, err := s.listDeployments(ctx, s.appRef(""))
	if err != nil {
		return err
	}
	for _, d := range list {
		s.printf("Warning: v%d of %s may still run on %s.\n", d.GetSequence(), d.GetApp().GetApp(), d.GetHost())
		request := &deploymentpb.DestroyDeploymentRequest{Id: d.GetId(), Fence: s.fence}
		if _, err := s.deployments.DestroyDeployment(ctx, request); err != nil {
			return fmt.Errorf("record that v%d is destroyed: %w", d.GetSequence(), err)
		}
	}
	return s.destroyDatabases(ctx, true)
}

func (s workspaceStage) destroyDatabases(ctx context.Context, alsoElsewhere bool) error {
	api := databasepb.NewDatabaseServiceClient(s.config.Client.Conn())
	answer, err := api.ListDatabases(ctx, &databasepb.ListDatabasesRequest{App: s.appRef("")})
	if err != nil {
		return fmt.Errorf("list databases: %w", err)
	}
	for _, status := range answer.GetDatabases() {
		db := status.GetDatabase()
		host := db.GetSpec().GetPlacement().GetRunnerHost()
		if host != "" && host != s.config.Host && !alsoElsewhere {
			continue
		}
		err := s.stage("destroy database", db.Name(), func() (string, error) {
			return databaseStage(s).job().Destroy(ctx, db.Name(), true)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (s workspaceStage) destroyApps(ctx context.Context) error {
	list, err := s.listDeployments(ctx, s.appRef(""))
	list = slices.DeleteFunc(list, func(d *deploymentpb.Deployment) bool { return !s.deployment(d).isHere() })
	if err != nil || len(list) == 0 {
		return err
	}
	return s.stage("destroy apps", "", func() (string, error) {
		if err := destroyStage(s).destroyReleases(ctx, list); err != nil {
			return "", err
		}
		return destroyStage(s).destroyAll(ctx, list)
	})
}

// awaitBackups waits for the jobs that read the workspace's volumes. Unlike others, they can run beside this job.
func (s workspaceStage) awaitBackups(ctx context.Context) error {
	request := &jobpb.ListRequest{
		Project:   s.spec.GetProject(),
		Workspace: s.spec.GetWorkspace(),
		States:    []jobpb.State{jobpb.State_STATE_RUNNING},
	}
	readsVolume := func(job *jobpb.Job) bool {
		spec := job.GetSpec()
		return spec.BesideApps() || spec.SavesCheckpoint() || spec.ServesFiles()
	}
	haveEnded := func() bool {
		answer, err := s.jobs.List(ctx, request)
		return err == nil && !slices.ContainsFunc(answer.GetJobs(), readsVolume)
	}
	if !waitUntil(ctx, callTimeout, []watcher{pollEvery(failurePoll)}, haveEnded) {
		return errs.New(errs.Conflict, `a backup of a volume has not ended: see "waypoint job list", and repeat the command`)
	}
	return nil
}
