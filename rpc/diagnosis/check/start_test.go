package check

import (
	"strings"
	"testing"
	"time"

	"waypoint/api/runnerpb"
	"waypoint/rpc/diagnosis/inventory"
)

// reporting gives the machines' runners these reports, in order. The deployments are called "web" and "db".
func reporting(reports ...*runnerpb.ServiceReport) func(*inventory.Cluster) {
	return func(c *inventory.Cluster) {
		c.Apps[0].Deployment = "web"
		c.Databases[0].ID = "db"
		for i, m := range c.Machines {
			m.Server.Addr = m.Name + ":9701"
			m.Runner.Services = reports[i]
		}
	}
}

func lacks(ids ...string) *runnerpb.ServiceReport {
	return &runnerpb.ServiceReport{Complete: true, MissingImages: ids}
}

func TestImagesMustBeOnTwoMachines(t *testing.T) {
	notYet := &runnerpb.ServiceReport{}
	runScenarios(t, []scenario{
		{name: "on two", change: reporting(lacks(), lacks("db"), lacks("web"))},
		{name: "of an app", change: reporting(lacks("web"), lacks(), lacks("web")), want: "b stops only-image blocks",
			says: "app shop/web cannot start elsewhere"},
		{name: "of a database", change: reporting(lacks(), lacks("db"), lacks("db")), want: "a stops only-image blocks",
			says: "database shop/db cannot start elsewhere"},
		{name: "new managers have not looked yet", change: reporting(lacks(), notYet, notYet),
			want: "a stops only-image blocks, a stops only-image blocks"},
		{name: "on none", change: reporting(lacks("web"), lacks("web"), lacks("web")), want: "* stops only-image",
			says: "waypoint up -force"},
		{name: "during an upgrade", change: reporting(lacks(), nil, nil)},
	})
}

func TestOldDeploymentsMustKnowTwoServers(t *testing.T) {
	knows := func(addrs string) func(*inventory.Cluster) {
		report := lacks()
		report.FixedServers = []*runnerpb.FixedServers{{DeploymentId: "web", ServerAddrs: strings.Fields(addrs)}}
		return reporting(report, report, report)
	}
	runScenarios(t, []scenario{
		{name: "two", change: knows("a:9701 c:9701 x:9701")},
		{name: "one", change: knows("c:9701 x:9701"), want: "c stops fixed-servers", says: "waypoint up -force"},
		{name: "none", change: knows("x:9701"), want: "* stops fixed-servers", says: "knows only x:9701"},
	})
}

func TestOldEntrypointsInNewDeploymentsMustKnowTwoServers(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2026, time.March, n, 0, 0, 0, 0, time.UTC) }
	deployedOn := func(n int) func(*inventory.Cluster) {
		return func(c *inventory.Cluster) {
			c.Apps[0].ServersFixedAt = day(n)
			for i, m := range c.Machines {
				m.Server.JoinedAt = day(10 * (i + 1))
			}
		}
	}
	runScenarios(t, []scenario{
		{name: "two", change: deployedOn(25)},
		{name: "one", change: deployedOn(15), want: "a stops fixed-servers", says: "an entrypoint from before"},
		{name: "none", change: deployedOn(5), want: "* stops fixed-servers"},
	})
}
