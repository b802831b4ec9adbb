// Package job is what all stages of a running job share: its spec and its fence, its output, the parts that it gives
// to other runners, and a way to wait.
//
// It must not know what a job does, nor how a runner gets and keeps its jobs.
package job

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/runner/plugin"
)

const (
	// CallTimeout is the limit for one call to the cluster, long enough to survive an election.
	CallTimeout = 2 * time.Minute
	// recordTimeout is the limit for recording a result.
	recordTimeout = 30 * time.Second
)

// ErrCanceled is the cause with which the context of a job ends if a user has canceled it.
var ErrCanceled = errors.New("the job was canceled")

// Job is one attempt of a job, as its stages see it.
type Job struct {
	Conn       grpc.ClientConnInterface
	Spec       *jobpb.Spec
	Fence      *deploymentpb.Fence // goes with each record, so that the cluster can refuse those of a stale attempt
	AssignedAt time.Time
	// Registration is what the cluster knew about the project at the assignment.
	Registration *runnerpb.Registration

	Host     string // the machine on which the job runs
	RunnerID string
	Log      *Log

	secrets map[string]string // the secrets that plugins get, by the names of their variables
	labeled io.Writer         // the output of one app, if the job works on several at a time; otherwise nil
}

// Stage runs a stage and reports its progress. Fn does the work, and returns a message for users.
func (j *Job) Stage(name, app string, fn func() (string, error)) error {
	j.UpdateStage(name, app, jobpb.StageState_STAGE_STATE_RUNNING, "")
	title := strings.TrimSpace(name + " " + app)
	j.Log.Heading(title)
	message, err := fn()
	if err != nil {
		j.UpdateStage(name, app, jobpb.StageState_STAGE_STATE_FAILED, err.Error())
		j.Printf("%s failed: %v\n", title, err)
		return fmt.Errorf("%s: %w", title, err)
	}
	j.UpdateStage(name, app, jobpb.StageState_STAGE_STATE_SUCCEEDED, message)
	j.Printf("%s\n", message)
	return nil
}

// UpdateStage reports the state of a stage, with a message that has no secrets.
func (j *Job) UpdateStage(name, app string, state jobpb.StageState, message string) {
	j.Log.SetStage(&jobpb.Stage{Name: name, App: app, State: state, Message: j.Log.RecordText(message)})
}

// Progress returns a function that shows what a running stage is doing.
func (j *Job) Progress(stage string) func(message string) {
	return func(message string) { j.UpdateStage(stage, "", jobpb.StageState_STAGE_STATE_RUNNING, message) }
}

// Output returns where stages print.
func (j *Job) Output() io.Writer {
	if j.labeled != nil {
		return j.labeled
	}
	return j.Log
}

// Printf prints to Output.
func (j *Job) Printf(format string, args ...any) { fmt.Fprintf(j.Output(), format, args...) }

// Labeled returns a copy of the job that begins each line of its output with a prefix. Flush prints a last line that
// lacks its newline.
func (j *Job) Labeled(prefix string) (labeled *Job, flush func()) {
	lines := &prefixWriter{out: j.Log, prefix: prefix}
	own := *j
	own.labeled = lines
	return &own, lines.flush
}

// SetSecrets sets the secrets that plugins get and the output hides.
func (j *Job) SetSecrets(secrets map[string]string) {
	j.secrets = secrets
	j.Log.Hide(slices.Collect(maps.Values(secrets))...)
}

// AppOf describes an app to plugins, without its directory.
func (j *Job) AppOf(ref *apppb.Ref) plugin.App {
	return plugin.App{
		Project:    ref.GetProject(),
		Name:       ref.GetApp(),
		Workspace:  ref.GetWorkspace(),
		Secrets:    j.secrets,
		Generation: j.Registration.GetPredecessor().NextGeneration(),

		WorkspaceGeneration: j.Registration.GetWorkspaceGeneration(),
		KeptImages:          j.Registration.GetKeptImages(),

		Forbidden: j.Registration.GetForbidden(),
		Offline:   j.Registration.GetOffline(),

		LeakyHosts:       j.Registration.GetLeakyHosts(),
		InternalNetworks: j.Registration.GetFork().GetInternalNetworks(),
	}
}

// AppRef selects an app in the job's project and workspace, or all apps there if the name is empty.
func (j *Job) AppRef(app string) *apppb.Ref {
	return &apppb.Ref{Project: j.Spec.GetProject(), App: app, Workspace: j.Spec.GetWorkspace()}
}

// IsDisposable reports whether the job's workspace is a fork or a preview.
func (j *Job) IsDisposable() bool {
	return j.Registration.GetFork() != nil || j.Registration.GetPreview() != nil
}

// RecordContext returns a context for recording a result, which must happen even if the job was canceled.
func RecordContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
}
