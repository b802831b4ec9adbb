package ui

import (
	"cmp"
	"slices"
	"time"

	"waypoint/agent/edge/zone/check"
	"waypoint/api/apppb"
	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/projectpb"
)

// guideStep is one of the steps from an empty cluster to a site with HTTPS and a backup.
type guideStep struct {
	ID, Title string
	Done      bool // its result was seen, not only asked for
	IsNext    bool // it is the first step that is not done
	Text      string
	Problem   string
	Records   []check.Record
	Links     []pageLink // the usual one first
	MoveTo    string     // the better address of the UI, if the browser is at another one
}

// isBeginning reports whether the start page has the guide: in an empty cluster, and on the first day of an only project
// that the UI can deploy.
func isBeginning(projects []*projectpb.Project, now time.Time) bool {
	if len(projects) != 1 {
		return len(projects) == 0
	}
	only := projects[0]
	hasSource := only.GetFiles() != nil || only.GetSource() != nil
	return hasSource && now.Sub(only.GetCreatedAt().AsTime()) < 24*time.Hour
}

// loadStart loads the page that has the guide at any time.
func loadStart(v *view) (any, error) {
	f := &overviewFacts{}
	if err := readTogether(v, f.readStatus, f.readProjects); err != nil {
		return nil, err
	}
	return loadGuide(v, f)
}

func loadGuide(v *view, f *overviewFacts) ([]guideStep, error) {
	settings, err := urlSettings(v)
	if err != nil {
		return nil, err
	}
	domain, err := domainStep(v, settings)
	if err != nil {
		return nil, err
	}
	https, err := loadHTTPSStep(v, settings, domain.Done)
	if err != nil {
		return nil, err
	}
	store, err := bucketSettings(v)
	if err != nil {
		return nil, err
	}
	backups, err := checkpointpb.NewBackupServiceClient(v.conn).Status(v.ctx, &checkpointpb.StatusRequest{})
	if err != nil {
		return nil, err
	}
	passkey, err := passkeySteps(v)
	if err != nil {
		return nil, err
	}
	steps := slices.Concat([]guideStep{domain, https}, passkey, []guideStep{
		bucketStep(store, hasRecovery(v, store)), siteStep(f.projects, f.status.GetApps()), backupStep(backups),
	})
	unattended, err := loadUnattendedSteps(v)
	if err != nil {
		return nil, err
	}
	steps = append(steps, unattended...)
	for i := range steps {
		steps[i].Text = v.plain(steps[i].Text)
	}
	if next := slices.IndexFunc(steps, func(s guideStep) bool { return !s.Done }); next >= 0 {
		steps[next].IsNext = true
	}
	return steps, nil
}

func bucketStep(settings *bucketpb.Settings, hasFile bool) guideStep {
	step := guideStep{ID: "bucket", Title: "Bucket and recovery file"}
	if settings == nil {
		step.Text = "With a bucket in S3-compatible storage, your sites survive the loss of all machines."
		step.Links = []pageLink{{"Connect a bucket", "/start/bucket"}}
		return step
	}
	step.Text = "Backups go to " + settings.Location() + ". They cannot be decrypted without the recovery file."
	step.Links = []pageLink{{"Get the recovery file", "/start/recovery"}}
	switch failure := settings.GetManifests().UnresolvedFailure(); {
	case failure != nil:
		step.Problem = capital(failure.GetError())
		step.Links = append(step.Links, pageLink{"Correct the key", "/start/bucket"})
	case !hasFile:
		step.Text += " The file has not been downloaded in this browser."
	default:
		step.Done = true
	}
	return step
}

func siteStep(projects []*projectpb.Project, apps []*deploymentpb.AppStatus) guideStep {
	step := guideStep{ID: "site", Title: "First site"}
	if len(projects) == 0 {
		step.Text = "Deploy your first project from a Git URL, a Compose file or a template. If you choose WordPress, open " +
			"it immediately, because its first visitor chooses the admin's password."
		step.Links = []pageLink{{"New project", "/new"}, {"Start with WordPress", "/new?from=wordpress"}}
		return step
	}
	ref := &apppb.Ref{Project: projects[0].GetName(), Workspace: defaultWorkspace}
	apps = slices.DeleteFunc(slices.Clone(apps), func(a *deploymentpb.AppStatus) bool {
		return a.GetApp().GetProject() != ref.GetProject()
	})
	isDown := func(a *deploymentpb.AppStatus) bool { return a.GetDeployment() == nil || !a.GetHealthy() }
	if len(apps) == 0 || slices.ContainsFunc(apps, isDown) {
		step.Text = "Project " + ref.GetProject() + " is not running yet, or only partly."
		step.Links = []pageLink{{"Go to the project", projectPath(ref)}}
		return step
	}
	step.Done = true
	step.Text = "Project " + ref.GetProject() + " is running."
	for _, app := range apps {
		for _, url := range app.GetUrls() {
			if slices.Contains(app.GetMisdirectedUrls(), url) {
				step.Problem = host(url) + " does not point to this cluster."
				continue
			}
			step.Links = append(step.Links, pageLink{"Open " + host(url), url})
		}
	}
	return step
}

// backupStep counts only a backup that the recovery file would bring back whole.
func backupStep(status *checkpointpb.StatusResponse) guideStep {
	step := guideStep{ID: "backup", Title: "First backup", Text: "The first backup starts automatically once you have a bucket and a site."}
	first := slices.IndexFunc(status.GetWorkspaces(), (*checkpointpb.WorkspaceStatus).GetCovered)
	if status.GetLocation() == "" || first < 0 {
		return step
	}
	site := status.GetWorkspaces()[first]
	ref := &apppb.Ref{Project: site.GetProject(), Workspace: site.GetWorkspace()}
	step.Links = []pageLink{{"See the backups", projectFormPath(ref, "backups")}}
	step.Problem = cmp.Or(site.GetProblem(), site.GetStatus().UnresolvedFailure().GetError(), status.GetProblem())
	if step.Problem == "" && len(site.GetLeftOut()) > 0 {
		step.Problem = "The backup leaves something out: " + site.GetLeftOut()[0]
	}
	if site.GetRestorableTo() == nil {
		step.Text = "The bucket has no backup of " + appName(ref) + " yet. The cluster makes one automatically."
		return step
	}
	step.Done = step.Problem == ""
	step.Text = "On a new machine, the recovery file restores " + appName(ref) + " as it was at " + inUTC(site.NewestData()) + "."
	return step
}

func backToGuide() pageLink { return pageLink{"First steps", "/start"} }
