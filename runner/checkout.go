package runner

import (
	"context"
	"fmt"
	"path/filepath"

	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/internal/git/checkout"
	"waypoint/internal/git/remote"
	"waypoint/internal/statedir"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile/monorepo"
	"waypoint/runner/pushed"
)

// openCheckout checks out the commit that the job is to be built from.
func (s fetchStage) openCheckout(ctx context.Context) (*projectFolder, error) {
	temp, err := statedir.NewTemp("job")
	if err != nil {
		return nil, err
	}
	from := s.Spec.GetSource()
	source := &deploymentpb.Source{
		Url:    from.GetUrl(),
		Ref:    from.GetRef(),
		Commit: from.GetCommit(),
		Path:   from.GetPath(),
	}
	f := &projectFolder{temp: temp, source: source}
	err = s.Stage("fetch", "", func() (string, error) { return s.fetch(ctx, f) })
	if err == nil && !f.unchanged && s.attempt.assign.GetGit().GetAutoInit() {
		err = s.autoInit(ctx, f)
	}
	if err != nil {
		s.remove(f)
		return nil, err
	}
	return f, nil
}

// fetch fills the folder, and returns a message for users. For a job that polling has queued, it marks the folder as
// unchanged instead if nothing has changed since the version that serves.
func (s fetchStage) fetch(ctx context.Context, f *projectFolder) (string, error) {
	source := f.source
	url, err := remote.ParseURL(source.GetUrl())
	if err != nil {
		return "", err
	}
	credentials := credentialsOf(s.attempt.assign.GetGit())
	if source.GetCommit() == "" {
		source.Commit, err = newestCommit(ctx, url, credentials, source.GetRef())
		if err != nil {
			return "", err
		}
		running := jobpb.StageState_STAGE_STATE_RUNNING
		s.Log.SetStage(&jobpb.Stage{Name: "fetch", State: running, Commit: source.GetCommit()})
	}
	request := checkout.Request{
		URL:         url,
		Credentials: credentials,
		Commit:      source.GetCommit(),
		Ref:         source.GetRef(),
		Path:        source.GetPath(),
		Submodules:  s.attempt.assign.GetGit().GetSubmodules(),
		Also:        s.attempt.assign.GetGit().GetWatch(),
		NeedsAll:    func(root string) bool { return isInMonorepo(root, source.GetPath()) },
		NoOwnLogins: plugin.CheckLogins(ctx),
		Output:      s.Log,
	}
	queuedByPolling := s.attempt.job.GetCreatedBy() == ""
	// A preview may serve a commit although its last job did not get to all apps, or to "prepare".
	mayBeSkipped := queuedByPolling && s.Registration.GetPreview() == nil
	if mayBeSkipped {
		serving, err := s.servingCommit(ctx, source.GetUrl())
		if err != nil {
			return "", err
		}
		if serving == request.Commit {
			f.unchanged = true
			return shortCommit(serving) + " serves already", nil
		}
	}
	cacheDir, err := stateDir("git")
	if err != nil {
		return "", err
	}
	cache := checkout.Cache{Dir: cacheDir}
	if s.attempt.lacksRunnerUser() {
		cache.Partition = s.Spec.GetProject()
	}
	f.checkout, err = cache.Open(ctx, request, f.temp.Path)
	if err != nil {
		return "", err
	}
	f.path = f.checkout.Folder
	if mayBeSkipped {
		f.pushed = &pushed.Commit{Source: source, Root: f.temp.Path, Checkout: f.checkout, Deployments: s.deployments}
	}

	message := shortCommit(request.Commit)
	f.unchanged, err = isProjectUntouched(ctx, s.operation, f)
	if err != nil || f.unchanged {
		return fmt.Sprintf("%s changes nothing in %s", message, source.GetPath()), err
	}
	if empty := f.checkout.EmptySubmodules; len(empty) > 0 {
		s.Printf("Warning: submodules stay empty, such as %q. To fetch them, run \"waypoint project apply %s -submodules\".\n",
			empty[0], s.Spec.GetProject())
	}

	describeCommit(ctx, f.temp.Path, source)
	if request.Ref != "" {
		message = request.Ref + " at " + message
	}
	if tag := f.checkout.Tag; tag != "" && tag != request.Ref {
		message += ", tag " + tag
	}
	return message, nil
}

// isInMonorepo reports whether a folder of a checkout is a package that is built from the root of its monorepo.
func isInMonorepo(root, folder string) bool {
	repo, member := monorepo.Find(root, filepath.Join(root, folder))
	return repo != nil && member != "."
}

func credentialsOf(s *gitpb.Source) remote.Credentials {
	return remote.Credentials{
		Username: s.GetUsername(),
		Password: s.GetCredentials().GetPassword(),
		Key:      s.GetCredentials().GetSshKey(),
		HostKeys: s.GetHostKeys(),
	}
}

func newestCommit(ctx context.Context, url *remote.URL, credentials remote.Credentials, ref string) (string, error) {
	refs, err := remote.Client{}.List(ctx, url, credentials, []string{ref})
	if err != nil {
		return "", err
	}
	if commit := refs.Find(ref); commit != "" {
		return commit, nil
	}
	return "", errs.New(errs.NotFound, "%s has no branch or tag %q", url, ref)
}

// servingCommit returns the commit of a repository from which all apps of the project serve in the job's workspace, or
// "" if there is no such commit.
func (s fetchStage) servingCommit(ctx context.Context, url string) (string, error) {
	status, err := s.deployments.Status(ctx, &deploymentpb.StatusRequest{App: s.AppRef("")})
	if err != nil {
		return "", fmt.Errorf("find the commit that serves: %w", err)
	}
	commit := ""
	for i, app := range status.GetApps() {
		if app.GetReleased() == nil {
			return "", nil
		}
		req := &deploymentpb.GetDeploymentRequest{Id: app.GetReleased().GetId()}
		answer, err := s.deployments.GetDeployment(ctx, req)
		if err != nil {
			return "", fmt.Errorf("find the commit that serves: %w", err)
		}
		from := answer.GetBuild().GetSource()
		differsFromOthers := i > 0 && from.GetCommit() != commit
		if from.GetUrl() != url || differsFromOthers {
			return "", nil
		}
		commit = from.GetCommit()
	}
	return commit, nil
}

func shortCommit(commit string) string { return commit[:min(len(commit), 10)] }
