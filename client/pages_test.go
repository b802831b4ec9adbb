package client

import (
	"context"
	"fmt"
	"strconv"
	"testing"

	"waypoint/api/projectpb"
	"waypoint/test/testcert"
)

// lister has projects, and answers with at most 3 at a time.
type lister struct {
	projectpb.UnimplementedProjectServiceServer
	count int
}

func (l lister) ListProjects(_ context.Context, req *projectpb.ListProjectsRequest) (*projectpb.ListProjectsResponse, error) {
	first, _ := strconv.Atoi(req.GetPageToken())
	reply, size := &projectpb.ListProjectsResponse{}, 3
	if req.GetPageSize() > 0 {
		size = min(size, int(req.GetPageSize()))
	}
	for i := first; i < min(first+size, l.count); i++ {
		reply.Projects = append(reply.Projects, &projectpb.Project{Name: fmt.Sprint(i)})
	}
	if first+size < l.count {
		reply.NextPageToken = fmt.Sprint(first + size)
	}
	return reply, nil
}

func TestListsAreReadToTheirEnd(t *testing.T) {
	ca := testcert.NewCA(t)
	n := startNode(t, ca.Issue(t, "server.c1"))
	c := newClient(t, Config{Addrs: []string{n.addr}, CA: ca.Pin()})
	api := projectpb.NewProjectServiceClient(c.Conn())
	for _, tt := range []struct {
		size uint32
		want int
		next string
	}{{0, 10, ""}, {10, 10, ""}, {20, 10, ""}, {5, 5, "5"}, {2, 2, "2"}} {
		reply, err := api.ListProjects(t.Context(), &projectpb.ListProjectsRequest{PageSize: tt.size})
		if err != nil || len(reply.GetProjects()) != tt.want || reply.GetNextPageToken() != tt.next {
			t.Errorf("page size %d: %v %v", tt.size, reply, err)
		}
		for i, p := range reply.GetProjects() {
			if p.GetName() != fmt.Sprint(i) {
				t.Errorf("page size %d: %v", tt.size, reply)
			}
		}
	}
}
