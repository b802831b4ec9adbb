package command

import (
	"cmp"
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

// sendTries is how many times the command tries to send a folder. If a node is lost or its disk fails, the next try
// goes to another node.
const sendTries = 5

// chooseSource decides where a remote job gets the project from. It uses the project's Git repository or stored
// files if the user passes -ref or selects the project by name, and the project's directory otherwise.
func (opts *jobFlags) chooseSource(ctx context.Context, cc cli.Conn, sel *cli.Selection, spec *jobpb.Spec) error {
	opts.sendsFolder = opts.remote && opts.folder == ""
	wantsRepository := opts.ref != "" || sel.File == nil || opts.scope.ByName()
	if !opts.sendsFolder || !wantsRepository {
		return nil
	}
	reply, err := projectpb.NewProjectServiceClient(cc).GetProject(ctx, &projectpb.GetProjectRequest{Name: sel.Project})
	if err != nil && !errs.Is(err, errs.NotFound) {
		return fmt.Errorf("get project %s: %w", sel.Project, err)
	}
	source := reply.GetProject().GetSource()
	if source == nil && opts.ref != "" {
		return errs.New(errs.NotFound,
			`project %s has no Git repository: name it with "waypoint project apply %s -git=URL"`,
			sel.Project, sel.Project)
	}
	if files := reply.GetProject().GetFiles(); files != nil {
		opts.sendsFolder = false
		sel.File = nil
		spec.FilesVersion = files.GetVersion()
	}
	if source == nil {
		return nil
	}
	opts.sendsFolder = false
	sel.File = nil
	spec.Source = &deploymentpb.Source{Url: source.GetUrl(), Path: source.GetPath(), Ref: opts.ref}
	for _, b := range source.GetBranches() {
		if opts.ref == "" && b.GetWorkspace() == cmp.Or(opts.branchOf, sel.Workspace) {
			spec.Source.Ref = b.GetRef()
		}
	}
	if remote.CheckCommit(opts.ref) == nil {
		spec.Source.Ref = ""
		spec.Source.Commit = opts.ref
	}
	return nil
}

// sendFolder sends the project's folder to the cluster, for a job on another machine.
func (opts *jobFlags) sendFolder(
	ctx context.Context, env *cli.Env, cc cli.Conn, sel *cli.Selection, spec *jobpb.Spec,
) error {
	from, err := folder.Read(ctx, cmp.Or(opts.mounts.root, sel.File.Dir), opts.mounts.needed...)
	if errs.Is(err, errs.Exhausted) {
		return opts.mounts.explainTooLarge(err, sel.File.Dir, spec)
	}
	if err != nil {
		return err
	}
	defer from.Close()
	if err := opts.mounts.checkSent(spec.GetOperation(), from.Files); err != nil {
		return err
	}
	if len(from.Needed) > 0 && !opts.conn.JSON {
		fmt.Fprintf(env.Stderr, "Sending ignored files too, because the project reads them: %s\n",
			output.Escape(strings.Join(from.Needed, ", ")))
	}
	spec.Source = runner.FindSource(ctx, sel.File.Dir)
	spec.UploadPath = opts.mounts.path
	send := upload.Folder{Files: from.Files, Open: from.Open}
	if !opts.conn.JSON {
		send.Sending = func(files int, bytes int64) {
			fmt.Fprintf(env.Stderr, "Sending %s (%s) to the cluster.\n",
				amount.Count(files, "file"), amount.Bytes(uint64(bytes)))
		}
	}
	tries := 0
	retry := func(err error) bool {
		isDiskFault := errs.Is(err, errs.Exhausted) || errs.Is(err, errs.Internal)
		if isDiskFault {
			cc.Avoid(cc.Current())
		}
		return (isDiskFault || errs.Is(err, errs.Unavailable)) && tries < sendTries
	}
	policy := resume.Policy{MinPause: minStreamPause, MaxPause: maxStreamPause, Retry: retry}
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

// checkSendable returns an error if the directory of an app, or a file that the project needs, is outside of the
// folder that is sent.
func checkSendable(project *projectfile.Project, sent string) error {
	inFolder := func(path string) bool {
		relative, err := filepath.Rel(sent, path)
		return err == nil && filepath.IsLocal(relative)
	}
	for _, app := range project.Apps {
		if !inFolder(app.Dir) {
			return errs.New(errs.Invalid,
				"the path of app %s, %s, is outside of the project's folder, which -remote sends: "+
					"move waypoint.hcl to a common folder, or use -folder", app.Name, app.Dir)
		}
	}
	for _, path := range project.Needs {
		if !inFolder(path) {
			return errs.New(errs.Invalid,
				"the project needs %s, which is outside of the folder that -remote sends: "+
					"run the command in a common folder with COMPOSE_FILE, or use -folder", path)
		}
	}
	return nil
}
