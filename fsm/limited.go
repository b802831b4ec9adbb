package fsm

import (
	"regexp"
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/internal/allowance"
)

// The subjects of a command say in which workspace it acts. This file checks the other things that a command can name,
// through which a job, or a token that is limited to workspaces, could reach another workspace.

// isLimited reports whether the caller has a token that is limited to workspaces, or is a job of such a token.
func (c caller) isLimited() bool { return c.scope.LimitedToWorkspaces() || c.job.GetLimited() }

// hasLimitedToken reports whether the caller has a token that is limited to projects or to workspaces, or is a job of
// such a token. With the power of a runner's user, either could leave its limit.
func (o *op) hasLimitedToken() bool {
	isForProjects := o.caller.kind() == authpb.TokenKind_TOKEN_KIND_USER && !o.caller.scope.All()
	return o.active(nodeVersion6) && (isForProjects || o.caller.isLimited() || o.caller.job.GetConfined())
}

// isCausedByLimitedToken reports whether a limited token submits a job, or has chosen the repository from which the
// cluster builds it. Otherwise such a token could run unconfined jobs by pushing to a repository of its own.
func isCausedByLimitedToken(o *op, spec *jobpb.Spec) bool {
	isForPush := o.command.GetTokenId() == "" && spec.GetSource() != nil
	return o.hasLimitedToken() || (isForPush && o.Project(spec.GetProject()).GetSourceConfined())
}

// readsCatalogTemplate reports whether a job would run what the author of a template has written, whoever submits it.
func readsCatalogTemplate(o *op, spec *jobpb.Spec) bool {
	return spec.GetFilesVersion() != 0 && o.Project(spec.GetProject()).GetFiles().GetFromCatalog()
}

// isConfined reports whether the caller must leave alone what all workspaces share. Other jobs record some of that
// from their project file.
func (o *op) isConfined() bool {
	spec := o.caller.job.GetSpec()
	return o.caller.isLimited() || o.IsDisposable(spec.GetProject(), spec.GetWorkspace())
}

// checkAppsOfConfined keeps a confined caller from creating a project, and from using up its room for apps.
func checkAppsOfConfined(o *op, old, row *projectpb.Project) error {
	switch {
	case !o.isConfined():
		return nil
	case old == nil:
		return errs.New(errs.PermissionDenied, "project %s does not exist, and a token that is limited to workspaces "+
			`cannot create it: ask somebody to run "waypoint project apply %[1]s"`, row.GetName())
	case len(row.GetApps()) > max(maxApps/2, len(old.GetApps())):
		return errs.New(errs.Exhausted, "project %q would have more than %d apps: "+
			"add more with a token for the whole project", row.GetName(), maxApps/2)
	}
	return nil
}

// mayDeploy reports whether the caller may deploy an artifact, which may have been built in another workspace.
func (o *op) mayDeploy(artifact *deploymentpb.Artifact) bool {
	if !o.active(nodeVersion5) {
		return true
	}
	return o.For(o.caller.scope).DeployableArtifact(artifact.GetId(), o.caller.job.GetSpec()) != nil
}

// checkJobStaysInside refuses a job that would get more than its submitter has.
func checkJobStaysInside(o *op, spec *jobpb.Spec) error {
	byJob := o.caller.job != nil && o.active(nodeVersion5)
	if !byJob && !o.caller.isLimited() {
		return nil
	}
	hasFiles := spec.GetFolder()+spec.GetUploadId() != "" || spec.GetSource() != nil || spec.GetFilesVersion() != 0
	follows := func(b *gitpb.Branch) bool { return b.GetWorkspace() == spec.GetWorkspace() }
	followsBranch := slices.ContainsFunc(o.Project(spec.GetProject()).GetSource().GetBranches(), follows)
	switch {
	case followsBranch && spec.GetOperation() == jobpb.Operation_OPERATION_WORKSPACE_DESTROY:
		return errs.New(errs.PermissionDenied, "workspace %s follows a branch, so destroying it changes the project's "+
			"source: ask somebody whose token is for the whole project", spec.GetWorkspace())
	case byJob && hasFiles && !spec.IsStep(): // A step has the files of the job that submits it.
		return errs.New(errs.PermissionDenied, "a job may not submit a job that reads a project's files")
	case spec.GetArtifactId() != "" && !o.mayDeploy(o.Artifact(spec.GetArtifactId())):
		return notFound("artifact " + spec.GetArtifactId())
	case spec.GetDatabase().GetFrom() != "":
		return errs.New(errs.PermissionDenied, "-from can name the backups of any workspace: "+
			"leave it out, or ask somebody whose token is for the whole project")
	}
	return nil
}

// checkFillStaysInside refuses to fill a volume with the files of another workspace's volume. Volumes without a record,
// such as those of databases, are refused by the machine service, which reads their labels.
func checkFillStaysInside(o *op, v *copiespb.Volume) error {
	if v.GetFill() == nil {
		return nil
	}
	for _, other := range o.Project(v.GetProject()).GetVolumes() {
		onWriter := other.GetHost() == v.GetWriter() || other.Agent() == v.GetWriter()
		if onWriter && other.GetSource() == v.GetFill().GetSource() && other.GetWorkspace() != v.GetWorkspace() {
			return errs.New(errs.PermissionDenied, "volume %s cannot get the files of %s, which belongs to another workspace",
				v.GetName(), other.GetSource())
		}
	}
	return checkOwnSource(o, v.GetProject(), v.GetWorkspace(), v.GetFill().GetSource())
}

// checkOwnDatabaseID keeps a limited token from choosing an ID that ends like that of another database. Runners name
// the volumes of a database after that end, and not after its workspace.
func checkOwnDatabaseID(o *op, id string) error {
	if !o.hasLimitedToken() {
		return nil
	}
	end := func(id string) string { return strings.ToLower(id[max(0, len(id)-8):]) }
	for _, project := range o.Projects() {
		for _, other := range o.Databases(&apppb.Ref{Project: project.GetName()}) {
			if end(other.GetId()) == end(id) {
				return errs.New(errs.AlreadyExists, "database id %q ends like one that is in use: try again", id)
			}
		}
	}
	return nil
}

// resticRelease matches the official images. A digest could select any image that a build has given restic's name.
var resticRelease = regexp.MustCompile(`^restic/restic:0\.[0-9.]+$`)

// checkBackupImage keeps a limited token from choosing the program of backups, which the cluster's runners start as
// root in the network of their machine. It may name an official release, or an image that the project has.
func checkBackupImage(o *op, project *projectpb.Project, image string) error {
	hasImage := func(b *volumepb.Backups) bool { return b.GetSchedule().GetImage() == image }
	isTrusted := resticRelease.MatchString(image) || slices.ContainsFunc(project.GetBackups(), hasImage)
	isForbidden := slices.Contains(allowance.Forbidden(project.GetAllowances()), allowance.MachineAddresses)
	if isTrusted || !isForbidden || !o.hasLimitedToken() {
		return nil
	}
	return allowance.Refuse(project.GetName(), allowance.MachineAddresses, "the image "+image+" for backups")
}
