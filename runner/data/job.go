package data

import (
	"waypoint/api/apppb"
	"waypoint/api/copiespb"
	"waypoint/runner/databases"
	"waypoint/runner/databases/containers"
	"waypoint/runner/job"
	"waypoint/runner/plugin"
	"waypoint/runner/volumes"
)

// Job is a job, with what its runner adds for the work on data.
type Job struct {
	*job.Job
	Servers       []string // the servers' addresses for entrypoints
	Programs      containers.Programs
	PreviewLimits *plugin.Limits
	// IsConfined is true if a limited token has caused the job. Such a token cannot choose the runner of a backup.
	IsConfined bool
}

// Databases returns a job's access to the databases of its workspace.
func Databases(j Job) *databases.Job {
	return &databases.Job{
		Conn:           j.Conn,
		Fence:          j.Fence,
		Project:        j.Spec.GetProject(),
		Workspace:      j.Spec.GetWorkspace(),
		Forbidden:      j.Registration.GetForbidden(),
		Offline:        j.Registration.GetOffline(),
		LeakyHosts:     j.Registration.GetLeakyHosts(),
		Hide:           j.Log.Hide,
		Host:           j.Host,
		Servers:        j.Servers,
		Programs:       j.Programs,
		Output:         j.Log,
		SkipStoreCheck: j.Spec.GetSkipStoreCheck(),
		Disposable:     j.IsDisposable(),
		PreviewLimits:  j.PreviewLimits,
	}
}

// Copies returns a job's access to the volumes with copies in the workspace of an app.
func Copies(j *job.Job, app *apppb.Ref) *volumes.Copies {
	return &volumes.Copies{
		API:        copiespb.NewCopiesServiceClient(j.Conn),
		Fence:      j.Fence,
		Project:    app.GetProject(),
		Workspace:  app.GetWorkspace(),
		Since:      j.Registration.GetPredecessor().GetInheritance().GetVolumesSince(),
		Default:    int(j.Registration.GetVolumeCopies()),
		Disposable: j.IsDisposable() || j.Spec.GetFork() != nil,
		Output:     j.Log,
	}
}

func (j Job) copies() *volumes.Copies { return Copies(j.Job, j.AppRef("")) }

// volume describes the job to package volumes, which shows its progress in a stage.
func (j Job) volume(stage string) *volumes.Job {
	return &volumes.Job{
		Conn:       j.Conn,
		Fence:      j.Fence,
		Spec:       j.Spec,
		AssignedAt: j.AssignedAt,
		Host:       j.Host,
		Copies:     j.copies(),
		App:        j.AppOf(j.AppRef("")),
		Entrypoint: j.Programs.Entrypoint,
		Output:     j.Log,
		Hide:       j.Log.Hide,
		Progress:   j.Progress(stage),
	}
}

func (j Job) warn(err error) { j.Printf("Warning: %v\n", err) }
