package hostname_test

import (
	"slices"
	"testing"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/rpc/hostname"
	"waypoint/test/must"
)

func TestReservedURLsStayWithTheirApps(t *testing.T) {
	f := start(t)
	server := f.Serve(hostname.New(hostname.Config{State: f.State(), NodeID: f.NodeID, Edge: &f.edge, Now: time.Now}))
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "blog", Apps: []string{"web", "idle"}}})
	jobOf := func(project, app string) func(*apppb.Ref, ...string) ([]string, error) {
		fence, token := f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: project, App: app, Workspace: "default"})
		client := hostnamepb.NewHostnameServiceClient(server.Dial(token))
		return func(owner *apppb.Ref, apps ...string) ([]string, error) {
			answer, err := client.ReserveURLs(t.Context(), &hostnamepb.ReserveURLsRequest{App: owner, Fence: fence, Apps: apps})
			return answer.GetUrls(), err
		}
	}
	expect := func(urls []string, err error) func(...string) {
		return func(want ...string) {
			t.Helper()
			if err != nil || !slices.Equal(urls, want) {
				t.Errorf("got %q and %v, want %q", urls, err, want)
			}
		}
	}
	blog, shop := jobOf("blog", ""), jobOf("shop", "web")
	for range 2 {
		expect(blog(&apppb.Ref{Project: "blog"}, "web", "idle"))("http://web-blog.localhost:9704/", "http://idle.localhost:9704/")
	}
	_, err := f.AddHostname(t.Context(), &hostnamepb.AddHostnameRequest{Name: "shop.test", App: web})
	must.NoError(t, err)
	expect(shop(web, "web", "idle"))("http://shop.test:9704/", "http://idle-shop.localhost:9704/")

	expect(shop(web, "idle:81", "web:81"))("http://idle-81.localhost:9704/", "http://web-81.localhost:9704/")
	idle := &apppb.Ref{Project: "shop", App: "idle", Workspace: "default"}
	_, err = f.AddPortHostname(t.Context(), &hostnamepb.AddPortHostnameRequest{Name: "office.test", App: idle, Port: 81})
	must.NoError(t, err)
	expect(shop(web, "idle", "idle:81"))("http://idle-shop.localhost:9704/", "http://office.test:9704/")
	_, err = f.AddPortHostname(t.Context(), &hostnamepb.AddPortHostnameRequest{Name: "debug.test", App: web, Port: 81})
	if !errs.Is(err, errs.Conflict) {
		t.Errorf("got %v for a port that the serving deployment does not declare", err)
	}

	if _, err := blog(web, "web"); err == nil {
		t.Error("a job has reserved a name for another project")
	}
	if _, err := shop(web, "nosuch"); !errs.Is(err, errs.NotFound) {
		t.Errorf("got %v for an app that is not registered", err)
	}
}
