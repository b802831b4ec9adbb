package ui

import (
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
)

// instancesPage is a page about the instances of an app, from which the user chooses.
type instancesPage struct {
	App         *apppb.Ref
	Tab         string
	Workspaces  []*apppb.Ref // the workspaces in which the app was deployed
	Deployments []*deploymentpb.Deployment
	Instances   []*deploymentpb.Instance
}

// loadInstances reads the instances of an app. If ended is set, it includes instances that have ended. It
// leaves out the instances of destroyed deployments.
func loadInstances(v *view, tab string, ended bool) (*instancesPage, error) {
	api := deploymentpb.NewDeploymentServiceClient(v.conn)
	page := &instancesPage{App: v.app(), Tab: tab}
	var err error
	if page.Workspaces, err = workspaces(v); err != nil {
		return nil, err
	}
	deployments, err := api.ListDeployments(v.ctx, &deploymentpb.ListDeploymentsRequest{
		App:      page.App,
		PageSize: recordsShown,
	})
	if err != nil {
		return nil, err
	}
	instances, err := api.ListInstances(v.ctx, &deploymentpb.ListInstancesRequest{App: page.App, Ended: ended})
	page.Deployments = deployments.GetDeployments()
	page.Instances = slices.DeleteFunc(instances.GetInstances(), func(i *deploymentpb.Instance) bool {
		isItsDeployment := func(d *deploymentpb.Deployment) bool { return d.GetId() == i.GetDeploymentId() }
		return !slices.ContainsFunc(page.Deployments, isItsDeployment)
	})
	return page, err
}

// shortID returns the end of an ID, which tells instances apart. The beginning of an ID is only a time.
func shortID(id string) string { return id[max(0, len(id)-6):] }
