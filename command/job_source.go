package command

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/api/uploadpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/git/remote"
	"waypoint/internal/resume"
	"waypoint/internal/upload"
	"waypoint/internal/upload/folder"
	"waypoint/runner"
	"waypoint/runner/projectfile"
)

// sendTries is how often a folder is sent, each time to another node if one is lost.
const sendTries = 5

// chooseSource decides where a remote job gets the project from. The repository is used if the user
// asks for it or selects the project by name, and the directory otherwise.
func (o *jobFlags) chooseSource(ctx context.Context, cc cli.Conn, sel *cli.Selection, spec *jobpb.Spec) error {
	o.sends = o.remote && o.folder == ""
	if !o.sends || o.ref == "" && sel.File != nil && !o.scope.ByName() {
		return nil
	}
	reply, err := projectpb.NewProjectServiceClient(cc).GetProject(ctx, &projectpb.GetProjectRequest{Name: sel.Project})
	if err != nil && !errs.Is(err, errs.NotFound) {
		return fmt.Errorf("get project %s: %w", sel.Project, err)
	}
	source := reply.GetProject().GetSource()
	if source == nil && o.ref != "" {
		return errs.New(errs.NotFound, "project %s has no Git repository: name it with \"waypoint project apply %s -git=URL\"", sel.Project, sel.Project)
	}
	if source == nil {
		return nil
	}
	o.sends, sel.File = false, nil
	spec.Source = &deploymentpb.Source{Url: source.GetUrl(), Path: source.GetPath(), Ref: o.ref}
	for _, b := range source.GetBranches() {
		if o.ref == "" && b.GetWorkspace() == sel.Workspace {
			spec.Source.Ref = b.GetRef()
		}
	}
	if remote.CheckCommit(o.ref) == nil {
		spec.Source.Ref, spec.Source.Commit = "", o.ref
	}
	return nil
}

// sendFolder sends the project's folder to the cluster, for a job on another machine.
func (o *jobFlags) sendFolder(ctx context.Context, env *cli.Env, cc cli.Conn, sel *cli.Selection, spec *jobpb.Spec) error {
	from, err := folder.Read(ctx, sel.File.Dir, o.needs...)
	if err != nil {
		return err
	}
	defer from.Close()
	if len(from.Needed) > 0 && !o.conn.JSON {
		fmt.Fprintf(env.Stderr, "Sending ignored files too, because the project reads them: %s\n", output.Escape(strings.Join(from.Needed, ", ")))
	}
	spec.Source = runner.FindSource(ctx, sel.File.Dir)
	send := upload.Folder{Files: from.Files, Open: from.Open}
	if !o.conn.JSON {
		send.Sending = func(files int, bytes int64) {
			fmt.Fprintf(env.Stderr, "Sending %s (%s) to the cluster.\n", amount.Count(files, "file"), amount.Bytes(uint64(bytes)))
		}
	}
	tries := 0
	policy := resume.Policy{MinPause: minStreamPause, MaxPause: maxStreamPause, Retry: func(err error) bool {
		return errs.Is(err, errs.Unavailable) && tries < sendTries
	}}
	err = policy.Run(ctx, func(ctx context.Context, _ func()) (err error) {
		tries++
		spec.UploadId, err = upload.Put(ctx, uploadpb.NewUploadServiceClient(cc), send)
		return err
	})
	if err != nil {
		return fmt.Errorf("send the project's folder: %w", err)
	}
	return nil
}

// checkSendable refuses apps whose directories are not in the folder that is sent.
func checkSendable(project *projectfile.Project) error {
	for _, app := range project.Apps {
		if below, err := filepath.Rel(project.Dir, app.Dir); err != nil || !filepath.IsLocal(below) {
			return errs.New(errs.Invalid, "the path of app %s, %s, is outside of the project's folder, which -remote sends: move waypoint.hcl to a common folder, or use -folder", app.Name, app.Dir)
		}
	}
	for _, path := range project.Needs {
		if below, err := filepath.Rel(project.Dir, path); err != nil || !filepath.IsLocal(below) {
			return errs.New(errs.Invalid, "the project needs %s, which is outside of the folder that -remote sends: run the command in a common folder with COMPOSE_FILE, or use -folder", path)
		}
	}
	return nil
}
