package runner

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/errs"
	"waypoint/internal/git/checkout"
	"waypoint/internal/git/remote"
	"waypoint/internal/statedir"
	"waypoint/runner/plugin/local"
)

// openCheckout checks the commit out that the job is to be built from.
func (s fetchStage) openCheckout(ctx context.Context) (*projectFolder, error) {
	temp, err := statedir.NewTemp("job")
	if err != nil {
		return nil, err
	}
	from := s.spec.GetSource()
	f := &projectFolder{temp: temp, source: &deploymentpb.Source{Url: from.GetUrl(), Ref: from.GetRef(), Commit: from.GetCommit(), Path: from.GetPath()}}
	err = s.stage("fetch", "", func() (string, error) { return s.fetch(ctx, f) })
	if err != nil {
		s.remove(f)
		return nil, err
	}
	return f, nil
}

// fetch fills the folder, unless nothing has changed since the version that serves.
func (s fetchStage) fetch(ctx context.Context, f *projectFolder) (string, error) {
	url, err := remote.ParseURL(f.source.GetUrl())
	if err != nil {
		return "", err
	}
	credentials := credentialsOf(s.attempt.git)
	if f.source.GetCommit() == "" {
		if f.source.Commit, err = newestCommit(ctx, url, credentials, f.source.GetRef()); err != nil {
			return "", err
		}
	}
	request := checkout.Request{
		URL: url, Credentials: credentials, Commit: f.source.GetCommit(), Ref: f.source.GetRef(), Path: f.source.GetPath(),
		Submodules: s.attempt.git.GetSubmodules(), Output: s.attempt,
	}
	if s.attempt.job.GetCreatedBy() == "" { // by polling
		serving, err := s.servingCommit(ctx, f.source.GetUrl())
		if err != nil {
			return "", err
		}
		if f.unchanged = serving == request.Commit; f.unchanged {
			return short(serving) + " serves already", nil
		}
		if s.attempt.git.GetOnlyPath() {
			request.Previous = serving
		}
	}
	state, err := local.DefaultStateDir()
	if err != nil {
		return "", err
	}
	f.checkout, err = checkout.Cache{Dir: filepath.Join(filepath.Dir(state), "git")}.Open(ctx, request, f.temp.Path)
	if err != nil {
		return "", err
	}
	if f.path, f.unchanged = f.checkout.Folder, f.checkout.Unchanged; f.unchanged {
		return fmt.Sprintf("%s changes nothing in %s", short(request.Commit), f.source.GetPath()), nil
	}
	text := strings.TrimPrefix(request.Ref+" at "+short(request.Commit), " at ")
	if tag := f.checkout.Tag; tag != "" && tag != request.Ref {
		text += ", tag " + tag
	}
	return text, nil
}

func credentialsOf(s *gitpb.Source) remote.Credentials {
	secret := s.GetCredentials()
	return remote.Credentials{Username: s.GetUsername(), Password: secret.GetPassword(), Key: secret.GetSshKey(), HostKeys: s.GetHostKeys()}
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

// servingCommit returns the commit of a repository from which all apps of the project serve in the
// job's workspace, "" if there is no such commit.
func (s fetchStage) servingCommit(ctx context.Context, url string) (string, error) {
	status, err := s.deployments.Status(ctx, &deploymentpb.StatusRequest{App: &apppb.Ref{Project: s.spec.GetProject(), Workspace: s.spec.GetWorkspace()}})
	if err != nil {
		return "", fmt.Errorf("find the commit that serves: %w", err)
	}
	commit := ""
	for i, app := range status.GetApps() {
		if app.GetReleased() == nil {
			return "", nil
		}
		answer, err := s.deployments.GetDeployment(ctx, &deploymentpb.GetDeploymentRequest{Id: app.GetReleased().GetId()})
		if err != nil {
			return "", fmt.Errorf("find the commit that serves: %w", err)
		}
		from := answer.GetBuild().GetSource()
		if from.GetUrl() != url || i > 0 && from.GetCommit() != commit {
			return "", nil
		}
		commit = from.GetCommit()
	}
	return commit, nil
}

func short(commit string) string { return commit[:min(len(commit), 10)] }
