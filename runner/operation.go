package runner

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/logspb"
	"waypoint/api/projectpb"
	"waypoint/internal/token"
	"waypoint/runner/plugin"
)

const (
	callTimeout   = 2 * time.Minute  // for one call, long enough to survive an election
	recordTimeout = 30 * time.Second // for recording a result, even if the job was canceled
	maxText       = 4 << 10          // bytes of an error or a stage's message
	noopPlugin    = "noop"
)

// operation is what the stages of an attempt share: the job, its output and the cluster's
// services. Each stage is a type that embeds it.
type operation struct {
	attempt *attempt
	config  Config
	spec    *jobpb.Spec
	fence   *deploymentpb.Fence
	secrets map[string]string // for plugins, by the name of the variable; hidden in the output
	hidden  []string          // all secrets that the job has had so far

	projects    projectpb.ProjectServiceClient
	configs     configpb.ConfigClient
	deployments deploymentpb.DeploymentServiceClient
	jobs        jobpb.JobServiceClient
	logs        logspb.LogsClient
}

func newOperation(a *attempt) *operation {
	conn := a.runner.config.Client.Conn()
	o := &operation{
		attempt: a, config: a.runner.config, spec: a.job.GetSpec(), fence: a.key.fence(),
		projects:    projectpb.NewProjectServiceClient(conn),
		configs:     configpb.NewConfigClient(conn),
		deployments: deploymentpb.NewDeploymentServiceClient(conn),
		jobs:        jobpb.NewJobServiceClient(conn),
		logs:        logspb.NewLogsClient(conn),
	}
	o.hide(a.token, a.git.GetCredentials().GetPassword(), a.git.GetCredentials().GetSshKey())
	o.setSecrets(a.stored)
	return o
}

// run runs the operation.
func (o *operation) run(ctx context.Context) error {
	if o.config.Local {
		ctx = plugin.WithLocal(ctx)
	}
	switch o.spec.GetOperation() {
	case jobpb.Operation_OPERATION_NOOP:
		return nil
	case jobpb.Operation_OPERATION_DESTROY:
		return destroyStage{o}.run(ctx)
	case jobpb.Operation_OPERATION_ROLLBACK:
		return rollbackStage{o}.run(ctx)
	case jobpb.Operation_OPERATION_SCALE:
		return scaleStage{o}.run(ctx)
	case jobpb.Operation_OPERATION_RESTORE:
		return restoreStage{o}.run(ctx)
	case jobpb.Operation_OPERATION_SWARM:
		return swarmStage{o}.run(ctx)
	case jobpb.Operation_OPERATION_DATABASE_RESTORE, jobpb.Operation_OPERATION_DATABASE_REPLACE, jobpb.Operation_OPERATION_DATABASE_DESTROY:
		return databaseStage{o}.run(ctx)
	}
	if o.spec.AboutVolume() {
		return volumeStage{o}.run(ctx)
	}
	return (&pipeline{operation: o}).run(ctx)
}

// stage runs a stage and reports its progress. fn returns a message for users.
func (o *operation) stage(name, app string, fn func() (string, error)) error {
	o.update(name, app, jobpb.StageState_STAGE_STATE_RUNNING, "")
	title := strings.TrimSpace(name + " " + app)
	o.printf("==> %s\n", title)
	message, err := fn()
	if err != nil {
		o.update(name, app, jobpb.StageState_STAGE_STATE_FAILED, err.Error())
		o.printf("%s failed: %v\n", title, err)
		return fmt.Errorf("%s: %w", title, err)
	}
	o.update(name, app, jobpb.StageState_STAGE_STATE_SUCCEEDED, message)
	o.printf("%s\n", message)
	return nil
}

func (o *operation) update(name, app string, state jobpb.StageState, message string) {
	o.attempt.update(&jobpb.Stage{Name: name, App: app, State: state, Message: text(o.attempt.output.Text(message))})
}

func (o *operation) printf(format string, args ...any) { fmt.Fprintf(o.attempt, format, args...) }

// setSecrets sets the secrets that plugins get and the output hides.
func (o *operation) setSecrets(secrets map[string]string) {
	o.secrets = secrets
	o.hide(slices.Collect(maps.Values(secrets))...)
}

// hide keeps more secrets out of the output, the stages and the errors of the job.
func (o *operation) hide(secrets ...string) {
	o.hidden = append(o.hidden, secrets...)
	o.attempt.output.Hide(o.hidden)
}

// appOf describes an app to plugins, without its directory.
func (o *operation) appOf(ref *apppb.Ref) plugin.App {
	return plugin.App{
		Project: ref.GetProject(), Name: ref.GetApp(), Workspace: ref.GetWorkspace(), Secrets: o.secrets,
		Generation: o.attempt.registration.GetPredecessor().NextGeneration(),
	}
}

// get returns a deployment by its ID.
func (o *operation) get(ctx context.Context, id string) (*deploymentpb.Deployment, error) {
	answer, err := o.deployments.GetDeployment(ctx, &deploymentpb.GetDeploymentRequest{Id: id})
	return answer.GetDeployment(), err
}

// list returns the deployments that are not destroyed, newest first.
func (o *operation) list(ctx context.Context, ref *apppb.Ref) ([]*deploymentpb.Deployment, error) {
	answer, err := o.deployments.ListDeployments(ctx, &deploymentpb.ListDeploymentsRequest{App: ref})
	if err != nil {
		return nil, fmt.Errorf("list deployments: %w", err)
	}
	return answer.GetDeployments(), nil
}

// recording returns a context for recording a result, which must happen even if the job
// was canceled.
func recording(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
}

// failure returns the text of an error for the record, "" for nil.
func (o *operation) failure(err error) string {
	if err == nil {
		return ""
	}
	return text(o.attempt.output.Text(err.Error()))
}

// text prepares s for a record that viewers read: it masks tokens, truncates s to 4 KiB and makes it valid UTF-8.
func text(s string) string {
	return strings.ToValidUTF8(token.Mask(s[:min(len(s), maxText)]), "?")
}
