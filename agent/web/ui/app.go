package ui

import (
	"slices"
	"strconv"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/schedulepb"
	"waypoint/errs"
)

// recordsShown is how many of the newest deployments and releases a page lists.
const recordsShown = 30

// appPage has the records of an app in a workspace, for the pages about it.
type appPage struct {
	App         *apppb.Ref
	Tab         string
	Status      *deploymentpb.AppStatus
	Workspaces  []*apppb.Ref // the workspaces in which the app was deployed
	Instances   []*deploymentpb.Instance
	Deployments []*deploymentpb.Deployment
	Serving     []string // the IDs of the deployments that serve
	Releases    []*deploymentpb.Release
	Schedules   []*schedulepb.Status
}

// Serves reports whether a deployment gets the app's requests.
func (p *appPage) Serves(d *deploymentpb.Deployment) bool {
	return slices.Contains(p.Serving, d.GetId())
}

// Current returns the version of the deployment that serves, or 0.
func (p *appPage) Current() uint64 {
	for _, d := range p.Deployments {
		if p.Serves(d) {
			return d.GetSequence()
		}
	}
	return 0
}

func loadApp(v *view) (any, error) {
	api := deploymentpb.NewDeploymentServiceClient(v.conn)
	page := &appPage{App: v.app()}
	if !v.Limit().Has(page.App.GetWorkspace()) {
		return nil, errs.New(errs.PermissionDenied, "this page is about workspace %s, and your token is limited to %s",
			page.App.GetWorkspace(), v.Limit())
	}
	inAllWorkspaces := &apppb.Ref{Project: page.App.GetProject(), App: page.App.GetApp()}
	status, err := api.Status(v.ctx, &deploymentpb.StatusRequest{App: inAllWorkspaces})
	if err != nil {
		return nil, err
	}
	for _, s := range status.GetApps() {
		if s.GetApp().GetWorkspace() == page.App.GetWorkspace() {
			page.Status = s
		}
		page.Workspaces = append(page.Workspaces, s.GetApp())
	}
	if page.Status == nil {
		return nil, errs.New(errs.NotFound, "%s was never deployed in the workspace %s",
			appName(page.App), page.App.GetWorkspace())
	}
	instances, err := api.ListInstances(v.ctx, &deploymentpb.ListInstancesRequest{App: page.App})
	if err != nil {
		return nil, err
	}
	deployments, err := api.ListDeployments(v.ctx, &deploymentpb.ListDeploymentsRequest{
		App:       page.App,
		Destroyed: true,
		PageSize:  recordsShown,
	})
	if err != nil {
		return nil, err
	}
	releases, err := api.ListReleases(v.ctx, &deploymentpb.ListReleasesRequest{App: page.App, PageSize: recordsShown})
	if err != nil {
		return nil, err
	}
	if page.Schedules, err = listSchedules(v); err != nil {
		return nil, err
	}
	page.Instances = instances.GetInstances()
	page.Releases = releases.GetReleases()
	page.Deployments = deployments.GetDeployments()
	page.Serving = deployments.GetServing()
	return page, nil
}

// deploymentPage is the page of a deployment.
type deploymentPage struct {
	App        *apppb.Ref
	Tab        string
	Deployment *deploymentpb.Deployment
	Artifact   *deploymentpb.Artifact
	Build      *deploymentpb.Build
	Serving    *deploymentpb.Deployment // the deployment that serves the app now; may be nil
	Instances  []*deploymentpb.Instance
}

// Serves reports whether the deployment gets the app's requests.
func (p *deploymentPage) Serves() bool { return p.Serving.GetId() == p.Deployment.GetId() }

// Label names the deployment, and says whether it serves the app.
func (p *deploymentPage) Label() string {
	if p.Serves() {
		return version(p.Deployment.GetSequence()) + ", serving"
	}
	return version(p.Deployment.GetSequence())
}

// Connected reports whether an instance is connected.
func (p *deploymentPage) Connected() bool {
	return slices.ContainsFunc(p.Instances, func(i *deploymentpb.Instance) bool {
		return i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
	})
}

// parseVersion reads a version in an address, such as "v3".
func parseVersion(text string) (uint64, error) {
	n, err := strconv.ParseUint(strings.TrimPrefix(text, "v"), 10, 64)
	if err != nil || n == 0 || !strings.HasPrefix(text, "v") {
		return 0, errs.New(errs.NotFound, "there is no page %q of an app: versions are v1, v2 and so on", text)
	}
	return n, nil
}

// findDeployment returns a deployment by its version. It also returns the deployment that serves the app, which may
// be nil. If several deployments serve, it prefers the found deployment.
func findDeployment(v *view, text string) (found, serving *deploymentpb.Deployment, err error) {
	number, err := parseVersion(text)
	if err != nil {
		return nil, nil, err
	}
	api := deploymentpb.NewDeploymentServiceClient(v.conn)
	list, err := api.ListDeployments(v.ctx, &deploymentpb.ListDeploymentsRequest{App: v.app(), Destroyed: true})
	if err != nil {
		return nil, nil, err
	}
	for _, d := range list.GetDeployments() {
		if d.GetSequence() == number {
			found = d
		}
		serves := slices.Contains(list.GetServing(), d.GetId())
		if serves && (serving == nil || d.GetSequence() == number) {
			serving = d
		}
	}
	if found == nil {
		return nil, nil, errs.New(errs.NotFound, "%s has no deployment %s, or its record was deleted",
			appName(v.app()), text)
	}
	return found, serving, nil
}

func loadDeployment(v *view) (any, error) { return readDeployment(v, v.PathValue("version")) }

// readDeployment reads what is known of a deployment.
func readDeployment(v *view, version string) (*deploymentPage, error) {
	found, serving, err := findDeployment(v, version)
	if err != nil {
		return nil, err
	}
	api := deploymentpb.NewDeploymentServiceClient(v.conn)
	record, err := api.GetDeployment(v.ctx, &deploymentpb.GetDeploymentRequest{Id: found.GetId()})
	if err != nil {
		return nil, err
	}
	instances, err := api.ListInstances(v.ctx, &deploymentpb.ListInstancesRequest{
		App:          v.app(),
		DeploymentId: found.GetId(),
		Ended:        true,
	})
	if err != nil {
		return nil, err
	}
	return &deploymentPage{
		App:        v.app(),
		Deployment: record.GetDeployment(),
		Artifact:   record.GetArtifact(),
		Build:      record.GetBuild(),
		Serving:    serving,
		Instances:  instances.GetInstances(),
	}, nil
}

// release releases the deployment in the address. It submits a rollback, because a rollback needs no project file.
func release(v *view) (string, error) {
	found, _, err := findDeployment(v, v.PathValue("version"))
	if err != nil {
		return "", err
	}
	return submit(v, deploymentJob(v, jobpb.Operation_OPERATION_ROLLBACK, found))
}

// destroy destroys the deployment in the address. The job needs no project file.
func destroy(v *view) (string, error) {
	found, _, err := findDeployment(v, v.PathValue("version"))
	if err != nil {
		return "", err
	}
	return submit(v, deploymentJob(v, jobpb.Operation_OPERATION_DESTROY, found))
}

// restart restarts the instances of the deployment in the address, a few at a time.
func restart(v *view) (string, error) {
	found, _, err := findDeployment(v, v.PathValue("version"))
	if err != nil {
		return "", err
	}
	api := deploymentpb.NewInstanceServiceClient(v.changes())
	_, err = api.Restart(v.ctx, &deploymentpb.RestartRequest{DeploymentId: found.GetId()})
	return appPath(v.app()), err
}
