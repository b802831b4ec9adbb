package command

import (
	"context"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/command/cli"
	"waypoint/command/output"
)

// completedRecords is how many of the newest records are offered.
const completedRecords = 50

// deploymentVersions completes versions of deployments that still exist.
func deploymentVersions(ctx context.Context, cc cli.Conn, ref *apppb.Ref) []string {
	request := &deploymentpb.ListDeploymentsRequest{App: ref, PageSize: completedRecords}
	reply, err := deploymentpb.NewDeploymentServiceClient(cc).ListDeployments(ctx, request)
	if err != nil {
		return nil
	}
	var versions []string
	for _, d := range reply.GetDeployments() {
		if version := output.Version(d.GetSequence()); !slices.Contains(versions, version) {
			versions = append(versions, version)
		}
	}
	return versions
}

// instanceIDs completes the ends of instance IDs that tables and logs show.
func instanceIDs(ctx context.Context, cc cli.Conn, ref *apppb.Ref) []string {
	request := &deploymentpb.ListInstancesRequest{App: ref}
	reply, err := deploymentpb.NewDeploymentServiceClient(cc).ListInstances(ctx, request)
	if err != nil {
		return nil
	}
	var ids []string
	for _, i := range reply.GetInstances() {
		ids = append(ids, output.ShortID(i.GetId()))
	}
	return ids
}

// jobIDs completes the IDs of jobs in these states, or in any.
func jobIDs(states ...jobpb.State) func(context.Context, cli.Conn, *apppb.Ref) []string {
	return func(ctx context.Context, cc cli.Conn, ref *apppb.Ref) []string {
		request := &jobpb.ListRequest{Project: ref.GetProject(), States: states, PageSize: completedRecords}
		reply, err := jobpb.NewJobServiceClient(cc).List(ctx, request)
		if err != nil {
			return nil
		}
		var ids []string
		for _, j := range reply.GetJobs() {
			ids = append(ids, j.GetId())
		}
		return ids
	}
}
