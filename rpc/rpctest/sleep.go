package rpctest

import "waypoint/api/commandpb"

// PutToSleep records that a deployment which is awake has fallen asleep, and returns its nap.
func (f *Fixture) PutToSleep(id string) int64 {
	f.t.Helper()
	for range 2 {
		version := f.Store.Read().Deployment(id).GetSleep().GetVersion()
		steps := []*commandpb.DeploymentsSleep_Deployment{{Id: id, Version: version}}
		f.Lead(&commandpb.Command_DeploymentsSleep{DeploymentsSleep: &commandpb.DeploymentsSleep{Deployments: steps}})
	}
	return f.Store.Read().Deployment(id).GetSleep().GetNap()
}

// Wake wakes a deployment, as a request does.
func (f *Fixture) Wake(id string) {
	f.t.Helper()
	f.Do(&commandpb.Command_DeploymentsWake{DeploymentsWake: &commandpb.DeploymentsWake{Ids: []string{id}}})
}
