package plugin

import (
	"context"
	"io"
)

// Authenticator is a Builder or Registry whose body can have a login to the registry of the image
// that it makes. Artifacts are recorded without it, so that deployments ask again.
type Authenticator interface {
	// Login returns the login for an artifact's image, like Image.Login. It is empty if the body has
	// none, or one for another registry.
	Login(body Body, artifact *Artifact) (string, error)
}

// StatusReporter is a Platform that knows how its instances are. For those without the
// entrypoint nothing else does.
type StatusReporter interface {
	// Status returns the status of each instance that the platform runs or has tried to.
	Status(ctx context.Context, deployment *Deployment) ([]InstanceStatus, error)
}

// InstanceStatus is how an instance is, as its platform sees it.
type InstanceStatus struct {
	Name   string // of the process, container or pod, for messages
	State  InstanceState
	Reason string // why it is not ready: "exited with code 1", "the image cannot be pulled"
	Output string // its last lines, if it may have ended before the cluster got them
}

// InstanceState says whether an instance can serve.
type InstanceState int

// The states of an instance.
const (
	InstanceStarting InstanceState = iota // or starting again
	InstanceReady
	InstanceFailed // and the platform does not start it again
)

// Scaler is a Platform that can change the number of instances of a deployment.
type Scaler interface {
	// Scale starts or stops instances until there are as many as requested. It does not
	// wait until they are ready.
	Scale(ctx context.Context, req *ScaleRequest) error
}

// ScaleRequest is the input of Scaler.
type ScaleRequest struct {
	Deployment
	Instances int
	ShareData bool // as in DeployRequest
	Output    io.Writer
}

// Sharer is a Platform with volumes. It says again what Plan.Shared was, for deployments of release 0.1, which did not
// record it. Release 0.3 may remove this.
type Sharer interface {
	Shared(ctx context.Context, deployment *Deployment) ([]string, error)
}

// Comparer is a Platform that has to stop the old version of some apps before it starts the new one.
type Comparer interface {
	// Unchanged reports whether Deploy would stop a deployment only to start the same again. The data of its plan is that of
	// the current one.
	Unchanged(ctx context.Context, current *Deployment, req *DeployRequest) (bool, error)
}

// Restorer is a Platform whose instances do not come back by themselves when their
// machine has rebooted.
type Restorer interface {
	// Lost returns the IDs of the deployments that lack instances on this machine.
	Lost() ([]string, error)
	// Restore starts the missing instances of a deployment. It needs no project file.
	Restore(ctx context.Context, req *RestoreRequest) error
}

// RestoreRequest is the input of Restorer.
type RestoreRequest struct {
	Deployment
	ServerAddrs []string // host:port, for the entrypoints; empty: as when it was deployed
	ShareData   bool     // as in DeployRequest
	Undo        bool     // the instances were stopped for another deployment that has failed, so nothing may keep them from starting
	Output      io.Writer
}

// Suspender is a Platform that stops the instances of a deployment which no longer serves, and
// keeps them for a rollback. Restore starts them again.
type Suspender interface {
	Restorer
	// Suspend stops the instances of a deployment. It is idempotent.
	Suspend(ctx context.Context, req *SuspendRequest) error
}

// SuspendRequest is the input of Suspend.
type SuspendRequest struct {
	Deployment
	Output io.Writer
}

// ReleaseDestroyer is a Releaser that makes things which outlive the deployment, such as a
// load balancer.
type ReleaseDestroyer interface {
	// DestroyRelease removes what the app's releases have made. It is idempotent and needs
	// no project file. It is called before the last deployment of the app is destroyed.
	DestroyRelease(ctx context.Context, req *DestroyReleaseRequest) error
}

// DestroyReleaseRequest is the input of ReleaseDestroyer.
type DestroyReleaseRequest struct {
	App    App    // without Dir
	Data   []byte // of the newest release that succeeded; empty if none has
	Output io.Writer
}
