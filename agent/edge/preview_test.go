package edge

import (
	"net/http"
	"strings"
	"testing"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// serveIn releases an app that answers with its workspace, and that invites robots.
func (c *cluster) serveIn(workspace, app string) *apppb.Ref {
	c.t.Helper()
	ref, id := &apppb.Ref{Project: "shop", App: app, Workspace: workspace}, ids.New()
	c.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{app}}})
	c.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{
		Deployment: &deploymentpb.Deployment{Id: id, App: ref, Entrypoint: true, Service: withExtraPorts()}, Token: &authpb.Token{Id: ids.New()},
	}})
	c.Do(&commandpb.Command_DeploymentFinish{DeploymentFinish: &commandpb.DeploymentFinish{Id: id}})
	server := c.start(id, id, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Robots-Tag", "all")
		says(workspace)(w, r)
	})
	c.reachable(id+":81", server.Listener.Addr().String())
	c.Do(&commandpb.Command_ReleaseCreate{ReleaseCreate: &commandpb.ReleaseCreate{Release: &deploymentpb.Release{Id: id, App: ref, DeploymentId: id}}})
	c.Do(&commandpb.Command_ReleaseFinish{ReleaseFinish: &commandpb.ReleaseFinish{Id: id}})
	return ref
}

func TestAPreviewIsServedOnceItIsPrepared(t *testing.T) {
	c := newCluster(t, nil)
	c.EmptyPreview("shop", 7, "anonymize")
	c.rules(c.serveIn("pr-7", "web"), &hostnamepb.Rules{ErrorPage: "its own page"}, "")
	hosts := []string{"web-pr-7.localhost", "web-pr-7--v1.localhost", "web-81-pr-7.localhost"}
	for _, host := range hosts {
		c.answers("503 The preview at "+host+" is not ready", host, "/")
	}
	fence, _ := c.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "pr-7"})
	_, err := c.Apply(t.Context(), &commandpb.Command{
		RequestId: ids.New(),
		TokenId:   commandpb.JobTokenID(fence.GetJobId(), 1),
		Kind:      &commandpb.Command_PreviewPrepared{PreviewPrepared: &commandpb.PreviewPrepared{}},
	})
	must.NoError(t, err)
	for _, host := range hosts {
		c.answers("200 User-agent: *\nDisallow: /\n", host, "/robots.txt")
		if got := c.answers("200 pr-7", host, "/").Get("X-Robots-Tag"); got != "noindex, nofollow" {
			t.Errorf("%s tells robots %q", host, got)
		}
	}
	c.serveIn("default", "web")
	if got := c.answers("200 default", "web.localhost", "/robots.txt").Get("X-Robots-Tag"); got != "all" {
		t.Errorf("production tells robots %q", got)
	}
	if !c.edge.route("web.localhost").plain() {
		t.Error("the requests for production are checked")
	}
}

func TestAPullRequestCannotOpenItsPreview(t *testing.T) {
	const inside, outside = "X-Forwarded-For: 10.1.1.1", "X-Forwarded-For: 192.0.2.1"
	c := behindProxy(t, nil)
	c.serveIn("default", "docs")
	c.EmptyPreview("shop", 7)
	own := c.serveIn("pr-7", "web")
	c.serveIn("pr-7", "added")
	c.serveIn("pr-7", "docs")
	c.answers("200 pr-7", "web-pr-7.localhost", "/")
	c.answers("200 pr-7", "added-pr-7.localhost", "/")
	isGuarded := func() {
		t.Helper()
		for _, host := range []string{"web-pr-7.localhost", "web-pr-7--v1.localhost", "web-81-pr-7.localhost", "added-pr-7.localhost"} {
			c.answers("401", host, "/", inside)
			c.answers("401", host, "/", inside, asNobody)
			c.answers("403", host, "/", outside, asBo)
			c.answers("200 pr-7", host, "/", inside, asBo)
			c.answers("200 User-agent", host, "/robots.txt", outside)
		}
	}
	c.rules(web, &hostnamepb.Rules{Allow: []string{"10.0.0.0/8"}}, usersOfStaging)
	isGuarded()
	c.answers("200 pr-7", "docs-pr-7.localhost", "/", outside)

	c.rules(own, &hostnamepb.Rules{Allow: []string{"192.0.2.0/24", "10.1.0.0/16"}}, "cy:$apr1$lCZo9rdO$sQD2LgBs.isWXHmnnfDFE.\n")
	isGuarded()
	c.answers("403", "web-pr-7.localhost", "/", "X-Forwarded-For: 10.2.2.2", asBo)

	c.Do(&commandpb.Command_DeploymentDestroy{DeploymentDestroy: &commandpb.DeploymentDestroy{Id: "d1"}})
	isGuarded()
}

func TestTheTrialOfAnImportNeedsALogin(t *testing.T) {
	c := newCluster(t, func(cfg *Config) { cfg.AccessKey = func() ([]byte, error) { return []byte("key"), nil } })
	c.serveIn("copy", "web")
	rpctest.Put(c.Fixture, &projectpb.Fork{Project: "shop", Workspace: "copy", Complete: true, InternalNetworks: true})
	for _, host := range []string{"web.localhost", "web--v1.localhost", "web-81.localhost"} {
		c.answers("403 The site at "+host+" needs a login", host, "/")
		link, err := c.edge.Ticket(host, c.user(&authpb.Token{}))
		must.NoError(t, err)
		_, query, _ := strings.Cut(link, "?")
		cookie, _, _ := strings.Cut(c.answers("303", host, "/?"+query).Get("Set-Cookie"), ";")
		c.answers("200 copy", host, "/", "Cookie: "+cookie)
	}
}

func TestTheForkOfARestoreTestHasNoVisitors(t *testing.T) {
	c := newCluster(t, nil)
	c.serveIn("copy", "web")
	rpctest.Put(c.Fixture, &projectpb.Fork{Project: "shop", Workspace: "copy", Complete: true, IsTest: true})
	c.answers("404", "web.localhost", "/")
	c.answers("404", "web--v1.localhost", "/")
}
