package edge

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/machinepb"
	"waypoint/internal/ids"
)

// listensAt records the ports of the cluster's only node.
func (c *cluster) listensAt(urlAddr, plainAddr string, publicAddrs ...string) {
	node := proto.CloneOf(c.Store.Read().Node(c.NodeID))
	node.UrlAddr, node.UrlHttpAddr, node.PublicAddrs = urlAddr, plainAddr, publicAddrs
	c.Lead(&commandpb.Command_NodeUpsert{NodeUpsert: &commandpb.NodeUpsert{Node: node}})
}

func (c *cluster) shows(host, want string) {
	c.t.Helper()
	if got := c.edge.ShownURL(host); got != want {
		c.t.Errorf("%s is shown as %q, want %q", host, got, want)
	}
}

// releaseSecondApp releases the app "office" with a name of its own.
func (c *cluster) releaseSecondApp(app *apppb.Ref) {
	c.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web", "office"}}})
	c.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{
		Deployment: &deploymentpb.Deployment{Id: "o1", App: app, Entrypoint: true}, Token: &authpb.Token{Id: ids.New()},
	}})
	c.Do(&commandpb.Command_DeploymentFinish{DeploymentFinish: &commandpb.DeploymentFinish{Id: "o1"}})
	c.Do(&commandpb.Command_ReleaseCreate{ReleaseCreate: &commandpb.ReleaseCreate{Release: &deploymentpb.Release{Id: "o1", App: app, DeploymentId: "o1"}}})
	c.Do(&commandpb.Command_ReleaseFinish{ReleaseFinish: &commandpb.ReleaseFinish{Id: "o1"}})
}

func TestRemoteClustersShowNoLocalhost(t *testing.T) {
	c := behindProxy(t, nil)
	c.releaseSecondApp(backOffice)
	c.listensAt("10.0.0.1:443", "10.0.0.1:80", "192.0.2.1")
	c.shows("web.localhost", "http://web.localhost:9704/")
	c.answers("404", "192.0.2.1", "/")

	c.Do(&commandpb.Command_MachineSettingsSet{MachineSettingsSet: &commandpb.MachineSettingsSet{
		Change: &machinepb.SetSettingsRequest{Remote: new(true)},
	}})
	c.shows("web.localhost", "http://192.0.2.1/")
	c.shows("web--v1.localhost", "")
	c.shows("office.localhost", "")
	c.shows("shop.example.com", "http://shop.example.com/")
	for _, host := range []string{"192.0.2.1", "192.0.2.2:80", "[2001:db8::1]", "web.localhost"} {
		c.answers("200 web", host, "/")
	}
	c.listensAt("[2001:db8::1]:9704", "")
	c.shows("web.localhost", "http://[2001:db8::1]:9704/")
	c.listensAt("127.0.0.1:9704", "")
	c.shows("office.localhost", "http://office.localhost:9704/")

	c.listensAt("10.0.0.1:9704", "")
	c.Do(&commandpb.Command_UrlSettingsSet{UrlSettingsSet: &commandpb.URLSettingsSet{
		Settings: &hostnamepb.Settings{Domain: new("apps.example.com")},
	}})
	c.shows("office.apps.example.com", "http://office.apps.example.com:9704/")
	c.answers("404", "192.0.2.1", "/")
}
