package ui

import (
	"context"
	"io"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/jobpb"
	"waypoint/test/must"
)

type noMembers struct {
	clusterpb.UnimplementedClusterServer
}

func (noMembers) Members(context.Context, *clusterpb.MembersRequest) (*clusterpb.MembersResponse, error) {
	return &clusterpb.MembersResponse{}, nil
}

type noJobs struct {
	jobpb.UnimplementedJobServiceServer
}

func (noJobs) List(context.Context, *jobpb.ListRequest) (*jobpb.ListResponse, error) {
	return &jobpb.ListResponse{}, nil
}

func TestTheStartPageShowsTheCheckOfMachines(t *testing.T) {
	b := newBrowser(t, authpb.Role_ROLE_VIEWER, func(server grpc.ServiceRegistrar) {
		clusterpb.RegisterClusterServer(server, noMembers{})
		jobpb.RegisterJobServiceServer(server, noJobs{})
	})
	page, err := io.ReadAll(b.get("/").Body)
	must.NoError(t, err)
	if !strings.Contains(string(page), "Data is lost with &lt;b&gt;. Run <code>waypoint machine check</code>") {
		t.Errorf("the page is\n%s", page)
	}
}
