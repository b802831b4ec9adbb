package runner

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/logspb"
	"waypoint/api/projectpb"
	"waypoint/internal/token"
	"waypoint/runner/plugin"
)

const (
	callTimeout   = 2 * time.Minute  // the limit for one call, long enough to survive an election
	recordTimeout = 30 * time.Second // the limit for recording a result, which happens even if the job was canceled
	maxText       = 4 << 10          // how many bytes of an error or of a stage's message are recorded
	noopPlugin    = "noop"
)

// operation is what the stages of an attempt share: the job, its output and the cluster's
// services. Each stage is a type that embeds it.
type operation struct {
	attempt *attempt
	config  Config
	spec    *jobpb.Spec
	fence   *deploymentpb.Fence
	secrets map[string]string // the secrets that plugins get, by the names of their variables
	labeled io.Writer         // the output of one app, if the job works on several at a time; otherwise nil
	member  *member           // the app that these stages deploy, if the job deploys apps; otherwise nil

	projects    projectpb.ProjectServiceClient
	configs     configpb.ConfigClient
	deployments deploymentpb.DeploymentServiceClient
	jobs        jobpb.JobServiceClient
	logs        logspb.LogsClient
	copiesAPI   copiespb.CopiesServiceClient
}

func newOperation(a *attempt) *operation {
	conn := a.runner.config.Client.Conn()
	o := &operation{
		attempt:     a,
		config:      a.runner.config,
		spec:        a.job.GetSpec(),
		fence:       a.key.fence(),
		projects:    projectpb.NewProjectServiceClient(conn),
		configs:     configpb.NewConfigClient(conn),
		deployments: deploymentpb.NewDeploymentServiceClient(conn),
		jobs:        jobpb.NewJobServiceClient(conn),
		logs:        logspb.NewLogsClient(conn),
		copiesAPI:   copiespb.NewCopiesServiceClient(conn),
	}
	credentials := a.assign.GetGit().GetCredentials()
	o.hide(a.assign.GetToken(), credentials.GetPassword(), credentials.GetSshKey())
	o.setSecrets(a.stored)
	return o
}

// run runs the stage for the job's operation.
func (o *operation) run(ctx context.Context) error {
	if o.config.Local {
		ctx = plugin.WithLocal(ctx)
	}
	awaitWoken(ctx, o)
	ctx = confineContext(ctx, o.attempt)
	switch o.spec.GetOperation() {
	case jobpb.Operation_OPERATION_NOOP:
		return nil
	case jobpb.Operation_OPERATION_INIT:
		return initStage{&pipeline{operation: o}}.run(ctx)
	case jobpb.Operation_OPERATION_DESTROY:
		return destroyStage{o}.run(ctx)
	case jobpb.Operation_OPERATION_ROLLBACK:
		return rollbackStage{o}.run(ctx)
	case jobpb.Operation_OPERATION_DATA_ROLLBACK:
		return rollBackData(ctx, o)
	case jobpb.Operation_OPERATION_SCALE:
		return scaleStage{o}.run(ctx)
	case jobpb.Operation_OPERATION_RESTORE:
		return restoreStage{o}.run(ctx)
	case jobpb.Operation_OPERATION_REVERT:
		return runRevert(ctx, o)
	case jobpb.Operation_OPERATION_WORKSPACE_PART:
		return partStage{o}.run(ctx)
	case jobpb.Operation_OPERATION_WORKSPACE_BACKUP:
		return saveStage{o}.run(ctx)
	case jobpb.Operation_OPERATION_OUTDATED:
		return newImageCheck(o).run(ctx)
	case jobpb.Operation_OPERATION_UPDATE:
		return updateImages(ctx, o)
	case jobpb.Operation_OPERATION_SWARM:
		return swarmStage{o}.run(ctx)
	case jobpb.Operation_OPERATION_WORKSPACE_FORK:
		return workspaceStage{o}.fork(ctx)
	case jobpb.Operation_OPERATION_WORKSPACE_DESTROY:
		return workspaceStage{o}.destroy(ctx)
	case jobpb.Operation_OPERATION_WORKSPACE_RESTORE:
		return (&recoveryStage{operation: o}).run(ctx)
	case jobpb.Operation_OPERATION_MACHINE:
		return machineStage{o}.run(ctx)
	case jobpb.Operation_OPERATION_VOLUME_CREATE:
		return createVolumes(ctx, o)
	case jobpb.Operation_OPERATION_VOLUME_FILES, jobpb.Operation_OPERATION_VOLUME_REPLACE:
		return serveFiles(ctx, o)
	case jobpb.Operation_OPERATION_VOLUME_PLACE:
		return placeStage{o}.run(ctx)
	}
	if o.spec.AboutDatabase() {
		return databaseStage{o}.run(ctx)
	}
	if o.spec.AboutVolume() {
		return volumeStage{o}.run(ctx)
	}
	return (&pipeline{operation: o}).run(ctx)
}

// stage runs a stage and reports its progress. Fn does the work, and returns a message for users.
func (o *operation) stage(name, app string, fn func() (string, error)) error {
	o.updateStage(name, app, jobpb.StageState_STAGE_STATE_RUNNING, "")
	title := strings.TrimSpace(name + " " + app)
	o.heading(title)
	message, err := fn()
	if err != nil {
		o.updateStage(name, app, jobpb.StageState_STAGE_STATE_FAILED, err.Error())
		o.printf("%s failed: %v\n", title, err)
		return fmt.Errorf("%s: %w", title, err)
	}
	o.updateStage(name, app, jobpb.StageState_STAGE_STATE_SUCCEEDED, message)
	o.printf("%s\n", message)
	return nil
}

// updateStage reports the state of a stage, with a message that has no secrets.
func (o *operation) updateStage(name, app string, state jobpb.StageState, message string) {
	message = recordText(o.attempt.output.Text(message))
	o.attempt.updateStage(&jobpb.Stage{Name: name, App: app, State: state, Message: message})
}

// output returns where stages print.
func (o *operation) output() io.Writer {
	if o.labeled != nil {
		return o.labeled
	}
	return o.attempt
}

func (o *operation) printf(format string, args ...any) { fmt.Fprintf(o.output(), format, args...) }

// heading prints a line that the command line shows as a heading.
func (o *operation) heading(text string) { fmt.Fprintf(o.attempt, "==> %s\n", text) }

// setSecrets sets the secrets that plugins get and the output hides.
func (o *operation) setSecrets(secrets map[string]string) {
	o.secrets = secrets
	o.hide(slices.Collect(maps.Values(secrets))...)
}

// hide keeps more secrets out of the output, the stages and the errors of the job.
func (o *operation) hide(secrets ...string) {
	a := o.attempt
	a.mu.Lock()
	defer a.mu.Unlock()
	a.hidden = append(a.hidden, secrets...)
	a.output.Hide(a.hidden)
}

// appOf describes an app to plugins, without its directory.
func (o *operation) appOf(ref *apppb.Ref) plugin.App {
	return plugin.App{
		Project:    ref.GetProject(),
		Name:       ref.GetApp(),
		Workspace:  ref.GetWorkspace(),
		Secrets:    o.secrets,
		Generation: o.attempt.registration.GetPredecessor().NextGeneration(),

		WorkspaceGeneration: o.attempt.registration.GetWorkspaceGeneration(),
		KeptImages:          o.attempt.registration.GetKeptImages(),

		Forbidden: o.attempt.registration.GetForbidden(),
		Offline:   o.attempt.registration.GetOffline(),

		InternalNetworks: o.attempt.registration.GetFork().GetInternalNetworks(),
	}
}

// appRef selects an app in the job's project and workspace, or all apps there if the name is empty.
func (o *operation) appRef(app string) *apppb.Ref {
	return &apppb.Ref{Project: o.spec.GetProject(), App: app, Workspace: o.spec.GetWorkspace()}
}

// getDeployment returns a deployment by its ID.
func (o *operation) getDeployment(ctx context.Context, id string) (*deploymentpb.Deployment, error) {
	answer, err := o.deployments.GetDeployment(ctx, &deploymentpb.GetDeploymentRequest{Id: id})
	return answer.GetDeployment(), err
}

// listDeployments returns the deployments that are not destroyed, newest first.
func (o *operation) listDeployments(ctx context.Context, ref *apppb.Ref) ([]*deploymentpb.Deployment, error) {
	answer, err := o.deployments.ListDeployments(ctx, &deploymentpb.ListDeploymentsRequest{App: ref})
	if err != nil {
		return nil, fmt.Errorf("list deployments: %w", err)
	}
	return answer.GetDeployments(), nil
}

// recordContext returns a context for recording a result, which must happen even if the job
// was canceled.
func recordContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
}

// errorText returns the text of an error for a record, without secrets. It returns "" for nil.
func (o *operation) errorText(err error) string {
	if err == nil {
		return ""
	}
	return recordText(o.attempt.output.Text(err.Error()))
}

// recordText prepares a text for a record that viewers read. It masks tokens, truncates the text to maxText, and makes
// it valid UTF-8.
func recordText(s string) string {
	return strings.ToValidUTF8(token.Mask(s[:min(len(s), maxText)]), "?")
}
