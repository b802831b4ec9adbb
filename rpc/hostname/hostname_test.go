package hostname_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/rpc/hostname"
	"waypoint/rpc/node"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

var web = &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}

type fixture struct {
	*rpctest.Fixture
	hostnamepb.HostnameServiceClient
	sites  hostnamepb.SiteServiceClient
	peers  map[string]grpc.ClientConnInterface
	edge   edge
	server *rpctest.Server
}

// edge is a URL service with so many requests that do not end.
type edge struct{ requests atomic.Uint32 }

func (e *edge) ShownURL(host string) string { return "http://" + host + ":9704/" }

func (e *edge) Ticket(host, _ string) (string, error) { return e.ShownURL(host) + "?ticket", nil }

func (e *edge) DrainRequests(context.Context, *nodepb.DrainRequest) (uint32, error) {
	return e.requests.Load(), nil
}

// start serves a project whose app has two deployments; the first one serves.
func start(t *testing.T) *fixture {
	f := &fixture{Fixture: rpctest.New(t), peers: map[string]grpc.ClientConnInterface{}}
	server := f.Serve(hostname.New(hostname.Config{State: f.State(), NodeID: f.NodeID, Edge: &f.edge, Sealer: f.Keyring, Now: time.Now, Logger: f.Logger,
		Peer: func(id string) (grpc.ClientConnInterface, error) {
			if conn := f.peers[id]; conn != nil {
				return conn, nil
			}
			return nil, errors.New("no route to host")
		}}))
	f.server = server
	conn := server.Dial(f.User)
	f.HostnameServiceClient, f.sites = hostnamepb.NewHostnameServiceClient(conn), hostnamepb.NewSiteServiceClient(conn)
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web", "idle"}}})
	for _, id := range []string{"d1", "d2"} {
		f.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{
			Deployment: &deploymentpb.Deployment{Id: id, App: web, Entrypoint: true}, Token: &authpb.Token{Id: ids.New()},
		}})
		f.Do(&commandpb.Command_DeploymentFinish{DeploymentFinish: &commandpb.DeploymentFinish{Id: id}})
	}
	f.Do(&commandpb.Command_ReleaseCreate{ReleaseCreate: &commandpb.ReleaseCreate{Release: &deploymentpb.Release{Id: "r1", App: web, DeploymentId: "d1"}}})
	f.Do(&commandpb.Command_ReleaseFinish{ReleaseFinish: &commandpb.ReleaseFinish{Id: "r1"}})
	return f
}

func TestDomainsAreStoredAsBrowsersSendThem(t *testing.T) {
	f := start(t)
	for text, want := range map[string]string{
		"Shop.Example.COM":   "shop.example.com",
		"bücher.example.":    "xn--bcher-kva.example",
		"a.b.c.example.com.": "a.b.c.example.com",
	} {
		answer, err := f.AddHostname(t.Context(), &hostnamepb.AddHostnameRequest{Name: text, App: web})
		if err != nil || answer.GetHostname().GetName() != want || answer.GetHostname().GetUrl() != "http://"+want+":9704/" {
			t.Errorf("%s: %v %v", text, answer, err)
		}
	}
	for _, text := range []string{"", ".", "shop", "a..b", "http://a.example.com", "a.example.com:80", "*.example.com", "10.0.0.1", "::1",
		"a b.example.com", "-a.example.com", "a_b.example.com", strings.Repeat("a.", 120) + "example.com", strings.Repeat("a", 64) + ".com"} {
		_, err := f.AddHostname(t.Context(), &hostnamepb.AddHostnameRequest{Name: text, App: web})
		rpctest.WantError(t, err, errs.Invalid, "domain")
	}
	if _, err := f.DeleteHostname(t.Context(), &hostnamepb.DeleteHostnameRequest{Name: "Bücher.example"}); err != nil {
		t.Error(err)
	}
	list, err := f.ListHostnames(t.Context(), &hostnamepb.ListHostnamesRequest{})
	if err != nil || len(list.GetHostnames()) != 3 || list.GetHostnames()[2].GetUrl() != "http://web.localhost:9704/" {
		t.Errorf("the hostnames are %v %v", list, err)
	}
}

func TestAnAddedDomainHasTheURLOfItsComingCertificate(t *testing.T) {
	f := start(t)
	for _, c := range []struct{ public, name, want string }{
		{":443", "shop.example.com", "https://shop.example.com/"},
		{":8443", "shop.example.com/api", "https://shop.example.com:8443/api"},
		{":443", "shop.internal", "http://shop.internal:9704/"},
		{"http://:80", "plain.example.com", "http://plain.example.com:9704/"},
	} {
		settings := &hostnamepb.Settings{AcmeDirectory: new("https://acme.example.com/directory"), Public: &c.public}
		if _, err := f.SetSettings(t.Context(), &hostnamepb.SetSettingsRequest{Settings: settings}); err != nil {
			t.Fatal(err)
		}
		answer, err := f.AddHostname(t.Context(), &hostnamepb.AddHostnameRequest{Name: c.name, App: web})
		if got := answer.GetHostname().GetUrl(); err != nil || got != c.want {
			t.Errorf("%s: got %q and %v, want %q", c.name, got, err, c.want)
		}
	}
}

func TestURLsOfAppsAndDeployments(t *testing.T) {
	f := start(t)
	url := func(req *hostnamepb.GetURLRequest) string {
		t.Helper()
		answer, err := f.GetURL(t.Context(), req)
		must.NoError(t, err)
		return answer.GetUrl()
	}
	ref := &apppb.Ref{Project: "shop", App: "web"}
	if got := url(&hostnamepb.GetURLRequest{App: ref}); got != "http://web.localhost:9704/" {
		t.Error(got)
	}
	if got := url(&hostnamepb.GetURLRequest{DeploymentId: "d2"}); got != "http://web--v2.localhost:9704/" {
		t.Error(got)
	}
	if _, err := f.AddHostname(t.Context(), &hostnamepb.AddHostnameRequest{Name: "shop.test", App: ref}); err != nil {
		t.Fatal(err)
	}
	if got := url(&hostnamepb.GetURLRequest{App: ref}); got != "http://shop.test:9704/" {
		t.Error(got)
	}
	_, err := f.GetURL(t.Context(), &hostnamepb.GetURLRequest{App: &apppb.Ref{Project: "shop", App: "idle"}})
	rpctest.WantError(t, err, errs.NotFound, "idle has no URL")
	_, err = f.GetURL(t.Context(), &hostnamepb.GetURLRequest{DeploymentId: "none"})
	rpctest.WantError(t, err, errs.NotFound, "none has no URL")
}

func TestSettingsOfURLs(t *testing.T) {
	f := start(t)
	got, err := f.GetSettings(t.Context(), &hostnamepb.GetSettingsRequest{})
	if err != nil || got.GetSettings().GetDomain() != "localhost" {
		t.Errorf("the settings are %v %v", got, err)
	}
	set, err := f.SetSettings(t.Context(), &hostnamepb.SetSettingsRequest{Settings: &hostnamepb.Settings{Domain: new("Apps.Test")}})
	if err != nil || set.GetSettings().GetDomain() != "apps.test" {
		t.Errorf("the settings are %v %v", set, err)
	}
	_, err = f.SetSettings(t.Context(), &hostnamepb.SetSettingsRequest{Settings: &hostnamepb.Settings{Domain: new("a b")}})
	rpctest.WantError(t, err, errs.Invalid, "domain")
}

func TestThePublicSideAndCAARecordsAreChecked(t *testing.T) {
	f := start(t)
	for text, want := range map[string]string{
		"https://:443": "https://:443", "https://": "https://:443", "http://:08080/": "http://:8080", ":8443": ":8443",
		"https://lb.test:443": "", "443": "", ":0": "", ":65536": "", "ftp://:21": "", "https://:443/x": "",
	} {
		set, err := f.SetSettings(t.Context(), &hostnamepb.SetSettingsRequest{Settings: &hostnamepb.Settings{Public: &text}})
		if got := set.GetSettings().GetPublic(); got != want || (err != nil) != (want == "") {
			t.Errorf("%q became %q (%v), want %q", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"ca.test\nissue ca.test":                 "issue ca.test",
		"ca.test; accounturi=x":                  "issue ca.test; accounturi=x",
		"issuewild \";\"\niodef mailto:a@b.test": "issuewild ;\niodef mailto:a@b.test",
		"letsencrypt":                            "", "0 issue ca.test": "", "iodef a@b.test": "", "ca.test; a=\\": "", "ca.test\n": "", "ca.test;" + strings.Repeat("x", 250): "",
	} {
		set, err := f.SetSettings(t.Context(), &hostnamepb.SetSettingsRequest{Settings: &hostnamepb.Settings{Caa: &text}})
		if got := set.GetSettings().GetCaa(); got != want || (err != nil) != (want == "") {
			t.Errorf("%q became %q (%v), want %q", text, got, err, want)
		}
	}
}

func TestDrainAsksEveryNode(t *testing.T) {
	f := start(t)
	other := &edge{}
	id := ids.New()
	f.peers[id] = f.Serve(node.New(node.Config{Edge: other})).DialNode(f.NodeID)
	f.Serve().DialNode(id) // lists it in the membership
	f.Serve().DialNode(ids.New())
	f.edge.requests.Store(2)
	other.requests.Store(3)
	left, err := f.Drain(t.Context(), &hostnamepb.DrainRequest{DeploymentId: "d2"})
	if err != nil || left.GetRequests() != 5 {
		t.Errorf("%v requests are left: %v", left, err)
	}
	_, err = f.Drain(t.Context(), &hostnamepb.DrainRequest{DeploymentId: "d1"})
	rpctest.WantError(t, err, errs.Conflict, "v1 serves")
	_, err = f.Drain(t.Context(), &hostnamepb.DrainRequest{DeploymentId: "none"})
	rpctest.WantError(t, err, errs.NotFound, "none")
}

func TestTicketsByHostAreForThoseWhoSeeThePreview(t *testing.T) {
	f := start(t)
	f.EmptyPreview("shop", 7)
	f.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{
		Deployment: &deploymentpb.Deployment{Id: "d3", App: &apppb.Ref{Project: "shop", App: "web", Workspace: "pr-7"}, Entrypoint: true},
		Token:      &authpb.Token{Id: ids.New()},
	}})
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "blog"}})
	server := f.Serve(hostname.New(hostname.Config{State: f.State(), Edge: &f.edge}))
	ask := func(project, host string) (*hostnamepb.GetURLResponse, error) {
		api := hostnamepb.NewHostnameServiceClient(server.Dial(f.UserWith(authpb.Role_ROLE_VIEWER, project)))
		return api.GetURL(t.Context(), &hostnamepb.GetURLRequest{Host: host})
	}
	if answer, err := ask("shop", "web-pr-7.localhost"); answer.GetUrl() != "http://web-pr-7.localhost:9704/?ticket" {
		t.Errorf("got %v and %v", answer, err)
	}
	for host, project := range map[string]string{"web-pr-7.localhost": "blog", "web.localhost": "shop", "example.com": "shop"} {
		_, err := ask(project, host)
		rpctest.WantError(t, err, errs.NotFound, "no preview")
	}
}

// silentEdge is the URL service of a node that lags, or whose machine is off.
type silentEdge struct{ askedToWait atomic.Bool }

func (e *silentEdge) DrainRequests(ctx context.Context, req *nodepb.DrainRequest) (uint32, error) {
	e.askedToWait.Store(req.GetHeld() != nil)
	<-ctx.Done()
	return 0, ctx.Err()
}

func TestAnUpdateDrainsOnceAndSkipsSilentNodes(t *testing.T) {
	f := start(t)
	silent := &silentEdge{}
	id := ids.New()
	f.peers[id] = f.Serve(node.New(node.Config{Edge: silent})).DialNode(f.NodeID)
	f.Serve().DialNode(id)
	f.edge.requests.Store(2)
	token, _ := f.BeginUpdate("shop", "default")
	_, err := f.Drain(t.Context(), &hostnamepb.DrainRequest{Held: true})
	rpctest.WantError(t, err, errs.PermissionDenied, "atomic update")

	job := hostnamepb.NewHostnameServiceClient(f.server.Dial(token))
	left, err := job.Drain(t.Context(), &hostnamepb.DrainRequest{Held: true})
	if err != nil || left.GetRequests() != 2 || silent.askedToWait.Load() {
		t.Errorf("got %v and %v; waited for the silent node: %t", left, err, silent.askedToWait.Load())
	}
	left, err = job.Drain(t.Context(), &hostnamepb.DrainRequest{DeploymentId: "d1"})
	if err != nil || left.GetRequests() != 0 {
		t.Errorf("a deployment is drained again: %v, %v", left, err)
	}
}
