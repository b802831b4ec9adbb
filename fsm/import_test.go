package fsm_test

import (
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
)

func importSpec(operation jobpb.Operation, source string) *jobpb.Spec {
	return &jobpb.Spec{Operation: operation, Project: "shop", Workspace: "default", Import: &jobpb.ImportWork{Source: source}}
}

func TestImportAndDeploymentsExcludeEachOther(t *testing.T) {
	const create, up = jobpb.Operation_OPERATION_VOLUME_CREATE, jobpb.Operation_OPERATION_UP
	again := &commandpb.JobSubmit{Id: "again", Spec: importSpec(create, "ssh://a/shop")}
	deploy := &commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{Id: "early", App: shopRef()}}
	m := newShop(t)
	end := func(job string, state jobpb.State) {
		m.ok(m.as(node1, &commandpb.JobFinish{Fence: fenceOf(job, 1), State: state}))
	}
	m.withRunner("r")
	m.running("begin", "r", again.GetSpec())
	end("begin", jobpb.State_STATE_SUCCEEDED)
	m.refused(errs.Conflict, m.do(deploy))
	m.refused(errs.Conflict, m.do(&commandpb.JobSubmit{Id: "up", Spec: spec(up)}))
	m.refused(errs.Conflict, m.do(&commandpb.JobSubmit{Id: "other", Spec: importSpec(create, "ssh://b/shop")}))

	m.running("fails", "r", importSpec(up, "ssh://a/shop"))
	m.refused(errs.Conflict, m.do(again))
	end("fails", jobpb.State_STATE_FAILED)
	m.refused(errs.Conflict, m.do(deploy))

	m.running("works", "r", importSpec(up, "ssh://a/shop"))
	end("works", jobpb.State_STATE_SUCCEEDED)
	m.refused(errs.Conflict, m.do(again))
	m.deployed("later")

	m = newShop(t)
	m.deployed("earlier")
	m.refused(errs.AlreadyExists, m.do(again))
}
