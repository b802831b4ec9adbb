// Package plugin defines the plugin interfaces: Builder, Registry, Platform and
// Releaser, and what platforms and releasers can do besides (optional.go). A "use" block
// of the project file selects a plugin by name.
//
// Everything that a plugin needs is in the request: it must not know the cluster, the
// runner or the project file. It stores its state in the artifact's values and in the
// data of its plans and releases. Plugins must be safe for concurrent use by several jobs.
package plugin

import (
	"context"
	"io"
)

// Body is the body of a "use" block. Decode decodes it into target, a pointer to a
// struct with gohcl tags. The body's expressions can use objects:
// objects["artifact"]["path"] is artifact.path.
type Body interface {
	Decode(target any, objects map[string]map[string]string) error
}

// Configurable is a plugin whose bodies can be checked before anything is done.
type Configurable interface {
	// NewBody returns a pointer to a new struct like the one that the plugin decodes its
	// body into.
	NewBody() any
}

// Builder builds an artifact from an app's sources ("build").
type Builder interface {
	Build(ctx context.Context, req *BuildRequest) (*Artifact, error)
}

// Registry uploads an artifact, so that platforms on other machines can use it
// ("push"), and returns the uploaded artifact.
type Registry interface {
	Push(ctx context.Context, req *PushRequest) (*Artifact, error)
}

// Platform runs instances of an artifact ("deploy").
type Platform interface {
	// Plan returns what Deploy will do. It changes nothing. The cluster records the plan
	// before Deploy is called.
	Plan(ctx context.Context, req *DeployRequest) (*Plan, error)
	// Deploy starts the planned instances. It does not wait until they are ready, and
	// leaves it to Destroy to clean up after a failure.
	Deploy(ctx context.Context, req *DeployRequest) (*Deployed, error)
	// Destroy stops the instances and removes what Deploy has made, at whatever point that
	// was interrupted. It is idempotent and needs no project file.
	Destroy(ctx context.Context, req *DestroyRequest) error
}

// Releaser directs an app's traffic to a deployment ("release").
type Releaser interface {
	Release(ctx context.Context, req *ReleaseRequest) (*Released, error)
}

// App identifies an app in a workspace.
type App struct {
	Project, Name, Workspace string
	// Generation is the number of destroyed projects that had the project's name. What outlives a project and is found by
	// its name must carry it.
	Generation uint32

	Dir       string            // absolute path of the app's directory; empty if there is no project file
	Temporary bool              // Dir is removed when the job has ended
	Source    *Source           // that Dir was taken from; nil: unknown
	Secrets   map[string]string // the values of the project's sensitive variables by name; masked in all output
}

// Source is a commit of a Git repository.
type Source struct {
	URL      string // of the repository; empty for a user's own working tree
	Ref      string // the branch or tag that was asked for, if any
	Commit   string // its full hash
	Path     string // of the project's folder in the repository; empty: its root
	Modified bool   // the working tree has changes that are not in the commit
}

// Artifact is the result of a build.
type Artifact struct {
	Description string            // for users: a path, an image name
	HostBound   bool              // exists only on the runner's machine
	Image       *Image            // nil: it is not a container image
	Values      map[string]string // for platforms, and in the project file as artifact.<name>
}

// Image is a container image.
type Image struct {
	Name       string     // for the engine or a registry, with a tag: "registry.example.com/shop/web:3"
	Digest     string     // "sha256:<hex>": of the manifest in the registry, or the image's ID in the engine
	Pushed     bool       // it is in a registry; otherwise only in the engine of the machine that built it
	Entrypoint bool       // its containers start the entrypoint
	Built      string     // the digest before it was pushed, which may have added the entrypoint
	Ports      ImagePorts // zero if only the platform can read the image
	// Login is secret: how the project file logs in to the image's registry, as base64 of Docker's
	// AuthConfig. It is never recorded. Empty: like the Docker CLI.
	Login string
}

// BuildRequest is the input of Builder.
type BuildRequest struct {
	App    App
	Body   Body
	Output io.Writer
}

// PushRequest is the input of Registry.
type PushRequest struct {
	App        App
	Body       Body
	Artifact   *Artifact
	Entrypoint Binary // to add to images; nil: leave them as they are
	Output     io.Writer
}

// Binary finds the entrypoint for an operating system and architecture in Go's terms, such
// as "linux" and "arm64", on the runner's machine. If there is none, the error is errs.Invalid
// and says where it was looked for.
type Binary func(system, arch string) (path string, err error)

// Plan describes what Deploy will start.
type Plan struct {
	Instances  int
	Entrypoint bool   // instances run under the entrypoint
	HostBound  bool   // only a runner on this machine can destroy the deployment
	Data       []byte // what Destroy needs besides the deployment's ID; at most 64 KiB
	// Shared is what all instances write to: "volume data", "directory /srv/db". Most databases do not survive that.
	Shared  []string
	Volumes []Volume // of the project that the instances write to
	// PrintsToken says that Deploy writes the entrypoint's token to its output for the user. Servers keep it from viewers.
	PrintsToken bool
}

// Entrypoint is the configuration of the entrypoint of an instance.
type Entrypoint struct {
	Binary      Binary   // nil: the project file disables the entrypoint
	ServerAddrs []string // host:port
	ServerCA    string   // PEM or "sha256:<hex>"
	Token       string   // secret; valid only for this deployment
}

// DeployRequest is the input of Platform. For Plan, the fields ID, Sequence, Data and Volumes are not
// set, and of Entrypoint only Binary is.
type DeployRequest struct {
	App        App
	Body       Body
	Artifact   *Artifact
	Port       int    // that the app listens on: the instances get it as PORT; 0: any free one
	Settings   string // a digest of all else that the project file says about the instances, such as the config block
	ID         string
	Sequence   uint64   // v1, v2, ...
	Data       []byte   // of its plan
	Volumes    []Volume // of its plan
	Known      KnownVolumes
	Siblings   []Sibling
	ShareData  bool              // the instances may write to volumes and directories that another program is writing to
	Hosts      map[string]string // addresses that names are to have in the instances, such as those of databases in a swarm
	Serving    Serving           // only set for Deploy
	Entrypoint Entrypoint
	Output     io.Writer
}

// Sibling is another app that the project file deploys. If the file gives both the same data, they share it on purpose.
type Sibling struct {
	App  App
	Body Body // nil if it has another platform
}

// Serving is the app's released deployment, if the same plugin has made it; otherwise it is zero.
type Serving struct {
	ID       string
	Sequence uint64
	Port     int // on which its instances have passed their checks; 0: unknown
}

// KnownVolumes says where the volumes of the app's project are. Volumes outlive deployments.
type KnownVolumes struct {
	Recorded bool     // the cluster remembers the volumes of plans
	Volumes  []Volume // of the project in the app's workspace
	Here     bool     // use those of the machine that deploys, and new ones, although they are on another one

	// Since is the oldest App.Generation whose volumes are the project's. Older ones belong to a destroyed project.
	Since uint32
	// Left are the volumes that destroyed projects of this name had in the app's workspace, and that the project has not inherited.
	Left []Volume
	// InheritRemedy tells users how the project gets those.
	InheritRemedy string
}

// Volume is a volume that belongs to a project in a workspace.
type Volume struct {
	Name    string // in the project file
	Source  string // on the machine
	Host    string // name of the machine that has it
	Machine string // its ID for the platform
	ID      string // that the volume carries there; empty: none is known yet
	Missing bool   // the machine is known to lack it, or was removed
}

// Deployed is the result of a deployment.
type Deployed struct {
	URL string
	// Replaced says that instances of the app's other deployments were stopped, because only
	// one can run. The platform is a Restorer, which starts them again.
	Replaced bool
	// OwnPorts are ports of the runner's machine that the instances want if the app ignores PORT. If they fail because one is
	// in use, Deploy is called again with it as Port, and replaces them.
	OwnPorts []int
}

// Deployment identifies a deployment to the platform that has made it.
type Deployment struct {
	App      App
	ID       string
	Sequence uint64
	Data     []byte // of its plan
}

// DestroyRequest is the input of Destroy.
type DestroyRequest struct {
	Deployment
	Output io.Writer
}

// ReleaseRequest is the input of Releaser.
type ReleaseRequest struct {
	Deployment
	Body   Body   // nil for a rollback
	Repeat []byte // for a rollback: data of the deployment's last release, which is to be made again
	Output io.Writer
}

// Released is the result of a release.
type Released struct {
	URL  string
	Data []byte // for ReleaseDestroyer; at most 64 KiB
}
