package ui

import (
	"strconv"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
)

// scalePage is the page on which the number of an app's instances is changed.
type scalePage struct {
	App        *apppb.Ref
	Deployment *deploymentpb.Deployment
	Instances  string // the number as it was entered
	Conflict   string // why the user must confirm the number
	Error      string
}

func loadScale(v *view) (any, error) {
	if err := v.developersOnly(); err != nil {
		return nil, err
	}
	loaded, err := loadApp(v)
	if err != nil {
		return nil, err
	}
	page := &scalePage{App: v.app(), Deployment: loaded.(*appPage).Status.GetDeployment()}
	if page.Deployment == nil {
		return nil, errs.New(errs.NotFound, "%s has no deployment", appName(page.App))
	}
	page.Instances = strconv.FormatUint(uint64(page.Deployment.GetInstances()), 10)
	return page, nil
}

// submitScale starts a job that starts or stops instances. It needs no project file.
func submitScale(v *view) (string, any, error) {
	loaded, err := loadScale(v)
	if err != nil {
		return "", nil, err
	}
	page := loaded.(*scalePage)
	page.Instances = strings.TrimSpace(v.PostFormValue("instances"))
	number, err := strconv.ParseUint(page.Instances, 10, 32)
	if err != nil || number > deploymentpb.MaxInstances {
		err = errs.New(errs.Invalid, "%q is not a number of instances from 0 to %d",
			page.Instances, deploymentpb.MaxInstances)
		page.Error = message(err)
		return "", page, err
	}
	spec := deploymentJob(v, jobpb.Operation_OPERATION_SCALE, page.Deployment)
	spec.Instances = uint32(number)
	spec.ShareStorage = v.PostFormValue("share") == page.Instances
	page.Conflict = page.Deployment.Conflict(spec.Instances)
	if page.Conflict != "" && !spec.ShareStorage {
		return "", page, nil
	}
	next, err := submit(v, spec)
	if err != nil {
		page.Error = message(err)
	}
	return next, page, err
}
