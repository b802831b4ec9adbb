package runner

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/internal/token"
)

// assignment returns the message that hands a job to a runner. It has the decrypted values of the
// variables, which nobody but the runner gets.
func (r *Registry) assignment(tx *state.Tx, job *jobpb.Job) (*runnerpb.Assign, error) {
	assign := &runnerpb.Assign{
		Job:              proto.CloneOf(job),
		Lease:            durationpb.New(r.cfg.Lease),
		ProjectVariables: map[string]string{},
	}
	assign.Job.Credential = nil
	view := tx
	if job.GetLimited() {
		view = tx.For(access.OfJob(job.GetSpec()))
	}
	assign.Registration = registration(view, job.GetSpec().GetProject(), job.GetSpec().GetWorkspace())
	assign.Registration.Forbidden = tx.Forbidden(tx.Runner(job.GetRunnerId()), job)
	assign.Registration.Isolation = isolation(tx, job.GetSpec().GetProject(), job.GetSpec().GetWorkspace())
	if spec := job.GetSpec(); job.GetLimited() && tx.WithholdsShared(spec.GetProject(), spec.GetWorkspace()) {
		assign.Registration.OnlyMarkedValues = true
		assign.Registration.WithheldConfig = withheldConfig(view, spec.GetProject(), spec.GetWorkspace())
	}
	assign.Registration.Offline = tx.IsOffline(job.GetSpec().GetProject(), job.GetSpec().GetWorkspace())
	assign.Registration.LeakyHosts = tx.LeakyHosts(job.GetSpec().GetProject(), job.GetSpec().GetWorkspace())
	if spec := job.GetSpec(); spec.ChangesVersion() || spec.ReadsProjectFile() || spec.GetFork() != nil { // A destroy leaves no images behind.
		assign.Registration.KeptImages = state.KeptImages(tx, spec.GetProject(), spec.GetWorkspace())
	}
	assign.Registration.ProposesFiles = tx.ProposesFiles(job)
	assign.Registration.SavesImages = state.SavesImages(tx, job)
	assign.Registration.LastBackup = state.LastBackupTarget(tx, job)
	assign.Registration.Deployed = deployed(tx, job.GetSpec())
	if len(assign.GetRegistration().GetForbidden()) > 0 {
		assign.Registration.UnguardedHosts = unguardedHosts(tx)
	}
	assign.Registration.ConfiguresPreviews = tx.ConfiguresPreviews(job)
	if sealed := job.GetCredential().GetSealedSecret(); sealed != nil {
		plain, err := r.cfg.Open(sealed, state.JobCredentialAAD(job.GetId()))
		if err != nil {
			return nil, fmt.Errorf("decrypt the job's credential: %w", err)
		}
		assign.Token = token.Secret(plain).Text(commandpb.JobTokenID(job.GetId(), job.GetAttempt()))
	}
	if err := r.addVariables(assign, tx); err != nil {
		return nil, err
	}
	if err := r.addRepository(assign, tx); err != nil {
		return nil, err
	}
	if err := cmp.Or(r.addFiles(assign, tx), r.addAddedFiles(assign, tx)); err != nil {
		return nil, err
	}
	if len(job.GetSpec().GetSealedVariables()) == 0 {
		return assign, nil
	}
	spec := assign.Job.GetSpec()
	spec.Variables = make(map[string]string, len(spec.GetSealedVariables()))
	for name, sealed := range spec.GetSealedVariables() {
		value, err := r.cfg.Open(sealed, state.JobVariableAAD(job.GetId(), name))
		if err != nil {
			return nil, fmt.Errorf("decrypt the job's variable %s: %w", name, err)
		}
		spec.Variables[name] = string(value)
	}
	spec.SealedVariables = nil
	return assign, nil
}

// checkRecipient refuses to hand a user's own runner what that user may not have. A job names its runner only by an ID,
// which anybody can take once that runner has gone.
func checkRecipient(holder *authpb.Token, assign *runnerpb.Assign) error {
	spec := assign.GetJob().GetSpec()
	if holder.GetKind() != authpb.TokenKind_TOKEN_KIND_USER || spec.GetProject() == "" {
		return nil
	}
	scope := access.OfToken(holder).WithTests(func(string, string) string { return assign.GetJob().GetTestedWorkspace() })
	hasSource := assign.GetGit().GetCredentials() != nil || assign.GetFiles() != nil
	switch {
	case !scope.Covers(access.OfJob(spec)):
		return errs.New(errs.PermissionDenied, "the token of the job's runner does not allow the job: submit it again")
	case scope.LimitedToWorkspaces() && hasSource:
		return errs.New(errs.PermissionDenied, "a token that is limited to workspaces gets neither the credentials "+
			"of the project's repository nor its stored files: use -remote")
	}
	return nil
}

// registration tells the runner what the cluster knows of a project, so that the runner need not apply
// the project again.
func registration(tx *state.Tx, name, workspace string) *runnerpb.Registration {
	project := tx.Project(name)
	known := &runnerpb.Registration{
		// Runners of release 0.7 ask for these four.
		RecordsVolumes:   true,
		RecordsVolumeIds: true,
		RecordsDefaults:  true,
		RecordsStarts:    true,

		RecordsConsent: tx.Meta().NodeVersion >= 10,
		Volumes:        project.GetVolumes(),
		VolumeCopies:   tx.MachineSettings().GetVolumeCopies(),
		Predecessor:    tx.Predecessor(name),
		Allowances:     tx.AllowancesIn(name, workspace),
		Preview:        tx.Preview(name, workspace),
		Previews:       project.GetPreviews(),
		Fork:           tx.Fork(name, workspace),
		GuardsUpdates:  project.GetGuardsUpdates(),
		Protection:     tx.Protection(),
	}
	known.WorkspaceGeneration = state.WorkspaceGeneration(project, workspace)
	known.ForeignVolumes = state.ForeignVolumes(tx, name, workspace)
	if name != "" {
		draft := tx.DraftCheckpoint(name, workspace)
		known.NeedsCheckpoint = len(draft.GetVolumes())+len(draft.GetDatabases()) > 0
	}
	known.LeftOutVolumes = project.LeftOut(workspace)
	for _, app := range project.GetApps() {
		if app.IsIn(workspace) {
			known.Apps = append(known.Apps, app.GetName())
		}
		if app.IsIn(workspace) && !app.GetCurrentDefaults() {
			known.LegacyApps = append(known.LegacyApps, app.GetName())
		}
	}
	if known.GetPreview() != nil {
		known.Allowances = &projectpb.Allowances{}
		known.WithheldConfig = withheldConfig(tx, name, workspace)
	}
	for _, b := range project.GetBackups() {
		if b.On() {
			known.BackedUp = append(known.BackedUp, b.GetApp())
		}
	}
	return known
}

// addRepository adds the project's repository with its credentials, if the job is built from that repository.
// A job for any other repository gets no credentials.
func (r *Registry) addRepository(assign *runnerpb.Assign, tx *state.Tx) error {
	spec := assign.GetJob().GetSpec()
	source := tx.Project(spec.GetProject()).GetSource()
	url := spec.GetSource().GetUrl()
	if url == "" || url != source.GetUrl() || spec.GetUploadId() != "" {
		return nil
	}
	assign.Git = proto.CloneOf(source)
	assign.Git.Sealed = nil
	assign.Git.SealedWebhook = nil
	assign.Git.Host = nil
	assign.Git.Branches = nil
	// Whoever may deploy a preview can start a runner inside a command.
	isCallersRunner := assign.GetRegistration().GetPreview() != nil && tx.Runner(assign.Job.GetRunnerId()).GetLocal()
	if len(source.GetSealed()) == 0 || isCallersRunner {
		return nil
	}
	plain, err := r.cfg.Open(source.GetSealed(), state.SourceAAD(spec.GetProject()))
	if err == nil {
		assign.Git.Credentials = &gitpb.Credentials{}
		err = proto.Unmarshal(plain, assign.Git.Credentials)
	}
	if err != nil {
		return fmt.Errorf("decrypt the credentials of the project's repository: %w", err)
	}
	return nil
}

// addFiles adds the project's stored files, if they have the version that the job names.
func (r *Registry) addFiles(assign *runnerpb.Assign, tx *state.Tx) error {
	spec := assign.GetJob().GetSpec()
	stored := tx.Project(spec.GetProject()).GetFiles()
	if stored == nil || stored.GetVersion() != spec.GetFilesVersion() {
		return nil
	}
	plain, err := r.cfg.Open(stored.GetSealed(), state.FilesAAD(spec.GetProject()))
	if err != nil {
		return fmt.Errorf("decrypt the project's stored files: %w", err)
	}
	assign.IsTemplate = stored.GetIsTemplate()
	assign.Files = &projectpb.Files{}
	return proto.Unmarshal(plain, assign.Files)
}

// addAddedFiles adds the files that complete the project's repository, if the job is built from that repository.
func (r *Registry) addAddedFiles(assign *runnerpb.Assign, tx *state.Tx) error {
	project := tx.Project(assign.GetJob().GetSpec().GetProject())
	if assign.GetGit() == nil || project.GetAddedFiles() == nil {
		return nil
	}
	plain, err := r.cfg.Open(project.GetAddedFiles().GetSealed(), state.FilesAAD(project.GetName()))
	if err != nil {
		return fmt.Errorf("decrypt the project's added files: %w", err)
	}
	assign.AddedFiles = &projectpb.Files{}
	return proto.Unmarshal(plain, assign.AddedFiles)
}

// unguardedHosts returns the sorted machines of permanent runners that have no firewall rules for confined containers.
func unguardedHosts(tx *state.Tx) (hosts []string) {
	for _, runner := range tx.Runners() {
		if !runner.GetLocal() && !tx.Machine(runner.GetHost()).GetFacts().GetConfines() {
			hosts = append(hosts, runner.GetHost())
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}
