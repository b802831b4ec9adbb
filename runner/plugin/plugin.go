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
	// Plan returns what Deploy will do. It changes nothing, except that it provides the volumes
	// with copies, whose IDs the plan needs. The cluster records the plan before Deploy is called.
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
	// Generation is the number of destroyed projects that had the project's name. Anything that outlives a project and
	// is found by the project's name, such as a volume, must carry the generation.
	Generation uint32
	// WorkspaceGeneration is the same for the workspace. It counts only workspaces that were destroyed by force, because
	// the others have left nothing.
	WorkspaceGeneration uint32

	// Dir is the absolute path of the app's directory. It is empty if the job has no project file.
	Dir string
	// Temporary says that Dir is removed when the job has ended.
	Temporary bool
	// KeepsDirectories says that the platform may keep what the app mounts of a temporary Dir, because the cluster has
	// volumes with copies.
	KeepsDirectories bool
	// Sandbox is nil unless the job has a copy of the project's files, and must run their commands in containers.
	Sandbox *Sandbox
	// Source is the commit that Dir was taken from. It is nil if that is not known.
	Source *Source
	// Secrets are the values of the project's sensitive variables, by name. They are masked in all output.
	Secrets map[string]string
	// Preview is nil unless the job has a project file and its workspace is a preview.
	Preview *Preview
	// PreviewLimits is nil unless the app or the database is deployed in a preview.
	PreviewLimits *Limits
	// Forbidden has the allowances that the job must do without. It is empty unless the servers confine the job.
	Forbidden []string
	// KeptImages must not be removed, because the workspace may return to a checkpoint that has run them.
	KeptImages []string
	// Offline says that the instances must reach nothing outside of their workspace, except for the servers.
	Offline bool
	// LeakyHosts are the machines whose firewalls would not keep the instances offline, so none may run there.
	LeakyHosts []string
	// InternalNetworks says that no firewall keeps the offline instances in, so their networks must lead nowhere.
	InternalNetworks bool
	// CheckPath is like that of Preview. It is nil unless the job has a project file, and lacks the runner's user.
	CheckPath func(path string) error
}

// Sandbox has the directories of the runner's machine that the commands of a confined job get.
type Sandbox struct {
	Files    string   // has all files that have come with the project file
	Home     string   // the home directory, which lasts for the job
	ReadOnly []string // the Git repositories from which Files is checked out, and rendered templates
}

// Source is a commit of a Git repository.
type Source struct {
	URL      string // the URL of the repository; empty for a user's own working tree
	Ref      string // the branch or tag that was asked for, if any
	Commit   string // the full hash of the commit
	Path     string // the project's directory in the repository; empty for its root
	Modified bool   // whether the working tree has changes that are not in the commit
}

// Artifact is the result of a build.
type Artifact struct {
	// Description names the artifact for users, such as by its path or the name of its image.
	Description string
	// HostBound says that the artifact exists only on the runner's machine.
	HostBound bool
	// Image is nil if the artifact is not a container image.
	Image *Image
	// Values are for platforms, and for the project file, which reads them as artifact.NAME.
	Values map[string]string
	// Bases are the images of registries from which a builder has made the image. There are at most MaxBases.
	Bases []Base
}

// MaxBases is how many bases the cluster records for an image.
const MaxBases = 8

// Base is the build of a tag.
type Base struct{ Name, Digest string }

// Image is a container image.
type Image struct {
	// Name is the name in the engine or in a registry, with a tag, such as "registry.example.com/shop/web:3".
	Name string
	// Digest is "sha256:<hex>". It is the digest of the manifest in the registry, or the image's ID in the engine.
	Digest string
	// Pushed says that the image is in a registry. Otherwise it is only on the machine that built it.
	Pushed bool
	// Entrypoint says that containers of the image start the entrypoint.
	Entrypoint bool
	// Built is the digest that the image had before it was pushed, which may have added the entrypoint.
	Built string
	// Chosen is nil unless the job has decided which build the tag means. Built then identifies that build.
	Chosen *Chosen
	// Ports is zero if only the platform can read the image.
	Ports ImagePorts
	// Login is the project file's login to the image's registry, as base64 of Docker's AuthConfig. It is secret and
	// never recorded. If it is empty, the logins of the Docker CLI are used.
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
	App      App
	Body     Body
	Artifact *Artifact
	// Entrypoint finds the entrypoint that is added to images. If it is nil, images are left as they are.
	Entrypoint Binary
	Output     io.Writer
}

// Binary finds the entrypoint for an operating system and architecture in Go's terms, such
// as "linux" and "arm64", on the runner's machine. If there is none, the error is errs.Invalid
// and says where the entrypoint was looked for.
type Binary func(system, arch string) (path string, err error)

// Plan describes what Deploy will start.
type Plan struct {
	Instances int
	// Entrypoint says that the instances run under the entrypoint.
	Entrypoint bool
	// HostBound says that only a runner on this machine can destroy the deployment.
	HostBound bool
	// Data is what Destroy needs besides the deployment's ID. It has at most 64 KiB.
	Data []byte
	// Shared describes the storage that all instances write to, such as "volume data" or "directory /srv/db".
	// Most databases do not survive several writers.
	Shared []string
	// Volumes are the project's volumes that the instances write to.
	Volumes []Volume
	// Copies has the IDs of the volumes with copies that the instances mount, also if they only read them.
	Copies []string
	// TiedBy describes storage that keeps the instances on one machine, such as "volume data". It is set only if Copies
	// is not empty.
	TiedBy string
	// LeftOut has lines about files of the project that do not reach the instances. A dry run has not printed them.
	LeftOut string
	// Demands are what the instances need of their machines.
	Demands Demands
	// PrintsToken says that Deploy writes the entrypoint's token to its output, for the user. The servers then hide
	// the token from viewers.
	PrintsToken bool
	// PublishesUDP says that Deploy publishes the request's UDP ports.
	PublishesUDP bool
	// HonorsLifetime says that the platform does what DeployRequest.Lifetime says. It is then a StatusReporter.
	HonorsLifetime bool
	// AnnouncesStart says that Deploy calls DeployRequest.BeforeStart.
	AnnouncesStart bool
	// SleepObstacle says why the entrypoint must not stop an idle app on this platform. It is empty if it may.
	SleepObstacle string
}

// Entrypoint is the configuration of the entrypoint of an instance.
type Entrypoint struct {
	Binary      Binary   // nil if the project file disables the entrypoint
	ServerAddrs []string // the addresses of the servers, as host:port
	ServerCA    string   // the servers' certificate authority, as PEM or "sha256:<hex>"
	Token       string   // a secret that is valid only for this deployment

	Files         []string // the paths of the configuration files that the project file declares
	HealthCommand []string // the command of the app's health check, if it has one
	OwnAddress    bool     // the app must not see its visitors as local clients
}

// DeployRequest is the input of Platform. For Plan, the fields ID, Sequence, Data, Volumes and Serving are not
// set, and of Entrypoint only Binary, Files, HealthCommand and OwnAddress are set.
type DeployRequest struct {
	App      App
	Body     Body
	Artifact *Artifact
	// Prepared is what a Preparer has made of the artifact, or nil.
	Prepared *Artifact
	// Port is the port that the app listens on, which the instances get as PORT. If it is 0, any free port will do.
	Port int
	// Ports are the further ports at which clients reach the app.
	Ports Ports
	// Settings is a digest of everything else that the project file says about the instances, such as the config block.
	Settings string
	Lifetime Lifetime
	// Overlap says whether other versions of the app may run beside the instances. Only a Suspender can prevent that.
	Overlap Overlap
	// LimitsEarlyFailures says that the cluster gives the deployment up if too many instances fail soon after their start.
	LimitsEarlyFailures bool
	// ID identifies the deployment. Sequence is its number, which users see as v1, v2 and so on.
	ID       string
	Sequence uint64
	// Data and Volumes are those of the deployment's plan.
	Data     []byte
	Volumes  []Volume
	Known    KnownVolumes
	Siblings []Sibling
	Labels   Labels
	Spare    Spare // may be nil
	// DryRun makes Plan return an error instead of creating or converting a volume.
	DryRun bool
	// KeepAddresses is for Comparer. It says that other apps would suffer if the instances were replaced needlessly.
	KeepAddresses bool
	// KeepConfined is for Comparer. It says that confined instances count as equal although the job is not confined.
	KeepConfined bool
	// ShareData lets the instances write to volumes and directories that another program is writing to.
	ShareData bool
	// Hosts maps names to the addresses that they must have in the instances, such as the names of databases in a
	// swarm.
	Hosts      map[string]string
	Serving    Serving
	Entrypoint Entrypoint
	Output     io.Writer
	BeforeStop BeforeStop
	// BeforeStart is for platforms with Plan.AnnouncesStart. If it fails, they start no instances. It may be nil.
	BeforeStart func(context.Context, Start) error
	// ImageReady is for a Recorder, which calls it with the image of the instances before any version stops. It may be nil.
	ImageReady func(ctx context.Context, name string)
}

// BeforeStop is called by a platform that must stop another version of an app before it can start one. It returns when
// that version has finished its scheduled runs, which may take hours. If it fails, the platform stops nothing.
type BeforeStop func(context.Context) error

// Call calls the function, unless it is nil.
func (f BeforeStop) Call(ctx context.Context) error {
	if f == nil {
		return nil
	}
	return f(ctx)
}

// Start describes the last moment before the instances of a deployment start. The machines have the image, and the
// versions that cannot run at the same time have stopped.
type Start struct {
	// Replaces says that there were such versions.
	Replaces bool
	// IsEnclosed says that only the servers and the apps of the workspace can reach the instances.
	IsEnclosed bool
}

// Announce calls BeforeStart, unless that is nil.
func (r *DeployRequest) Announce(ctx context.Context, start Start) error {
	if r.BeforeStart == nil {
		return nil
	}
	return r.BeforeStart(ctx, start)
}

// AnnounceImage calls ImageReady, unless that is nil.
func (r *DeployRequest) AnnounceImage(ctx context.Context, name string) {
	if r.ImageReady != nil {
		r.ImageReady(ctx, name)
	}
}

// Sibling is another app that the project file deploys. If the file gives two apps the same volume or directory,
// they share it on purpose.
type Sibling struct {
	App  App
	Body Body // nil if the sibling has another platform
	// InJob says that the job deploys the sibling too.
	InJob bool
}

// Serving is the app's released deployment, if the same plugin has made it; otherwise it is zero.
type Serving struct {
	ID       string
	Sequence uint64
	Port     int // the port on which the instances have passed their checks; 0 if it is not known
	// OtherHost is the machine to which the deployment is bound, if that is not the machine of the job.
	OtherHost string
	Shared    []string // see Plan.Shared
}

// KnownVolumes says where the volumes of the app's project are. Volumes outlive deployments.
type KnownVolumes struct {
	// Volumes are the project's volumes in the app's workspace.
	Volumes []Volume
	// Foreign has the sources of others' volumes whose names begin like those of the workspace.
	Foreign []string
	// Here says to use the volumes of the machine that deploys, or to create new ones there, although the project's
	// volumes are on another machine.
	Here bool
	// Copies has the volumes with copies. If it is nil, all volumes are plain.
	Copies Copies
	// ProjectDir is the absolute path of the project's directory. Volumes that take the place of directories are named
	// after their paths in it.
	ProjectDir string

	// Since is the oldest App.Generation whose volumes belong to the project. Older volumes belong to a destroyed
	// project.
	Since uint32
	// Left are the volumes that destroyed projects of the same name had in the app's workspace, and that the project
	// has not inherited.
	Left []Volume
	// InheritRemedy tells users how the project can inherit the volumes in Left.
	InheritRemedy string
}

// Volume is a volume that belongs to a project in a workspace.
type Volume struct {
	Name    string // the volume's name in the project file
	Source  string // the volume's name on its machine
	Host    string // the name of the machine that has the volume
	Machine string // the ID by which the platform knows that machine
	ID      string // the ID that the volume carries on its machine; empty if none is known yet
	Missing bool   // whether the machine is known to lack the volume, or was removed
	Path    string // the directory in which the writer shows a volume with copies; empty for a plain volume
}

// Deployed is the result of a deployment.
type Deployed struct {
	URL string
	// Replaced says that instances of the app's other deployments were stopped, because only one deployment
	// can run at a time. The platform is then a Restorer, which can start them again.
	Replaced bool
	// OwnPorts are the ports of the runner's machine that the instances will open if the app ignores PORT. If the
	// instances fail because one of these ports is in use, Deploy is called again with that port as Port, and
	// replaces the instances.
	OwnPorts []int
}

// Deployment identifies a deployment to the platform that has made it.
type Deployment struct {
	App      App
	ID       string
	Sequence uint64
	Data     []byte // the data of the deployment's plan
	Copies   Copies // may be nil if the deployment mounts no volume with copies
	Spare    Spare  // may be nil
}

// DestroyRequest is the input of Destroy.
type DestroyRequest struct {
	Deployment
	Output io.Writer
}

// ReleaseRequest is the input of Releaser.
type ReleaseRequest struct {
	Deployment
	// Body is nil for a rollback.
	Body Body
	// Repeat is set for a rollback. It is the data of the deployment's last release, which is to be made again.
	Repeat []byte
	Output io.Writer
}

// Released is the result of a release.
type Released struct {
	URL string
	// Data is for ReleaseDestroyer and for a rollback. It has at most 64 KiB.
	Data []byte
}
