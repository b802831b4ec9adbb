//go:build linux && faults

package internet

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/dnsprovider"
	"waypoint/test/harness"
	"waypoint/test/must"
)

type dnsHost interface {
	Values(name, kind string) []string
	Fail(bool)
}

func TestTheProviderListsTheServersThatAreUp(t *testing.T) {
	api, program := dnsprovider.NewCloudflare(t, Parent), dnsprovider.NewProgram(t)
	t.Run("cloudflare", func(t *testing.T) { loseServers(t, api, "cloudflare", api.URL) })
	t.Run("program", func(t *testing.T) { loseServers(t, program, program.Path, api.URL) })
}

func loseServers(t *testing.T, host dnsHost, provider, apiURL string) {
	ctx, c := t.Context(), harness.ForTest(t, bin)
	token := filepath.Join(c.Dir, "dns-token")
	must.NoError(t, os.WriteFile(token, []byte(dnsprovider.Token+"\n"), 0o600))
	addrs := []string{"127.0.1.1", "127.0.1.2", "127.0.1.3"}
	c.NodeEnv = func(int) []string { return []string{"CLOUDFLARE_BASE_URL=" + apiURL} }
	c.NodeArgs = func(i int) []string {
		return []string{"-dns-provider=" + provider, "-dns-token=@" + token, "-dns-names=" + Parent, "-public-addr=" + addrs[i]}
	}
	must.NoError(t, c.Start(ctx, 3))
	listsRunning := func(event string) {
		t.Helper()
		var want []string
		for i, node := range c.Nodes {
			if node.Running() {
				want = append(want, addrs[i])
			}
		}
		slices.Sort(want)
		began := time.Now()
		wait.For(t, 3*time.Minute, fmt.Sprint(want), func() bool { return slices.Equal(host.Values(Parent, "A"), want) })
		t.Logf("%s: %s", event, time.Since(began))
	}
	reportsFailure := func(want bool) {
		t.Helper()
		must.NoError(t, harness.Until(ctx, time.Minute, func() error {
			out, err := c.Run(ctx, "status", "-json")
			if err != nil || strings.Contains(out, "dns-provider-fails") != want || strings.Contains(out, dnsprovider.Token) {
				return fmt.Errorf("the status is %s (%v)", out, err)
			}
			return nil
		}))
	}
	listsRunning("started")

	leader, err := c.Leader(ctx)
	must.NoError(t, err)
	leader.Kill()
	listsRunning("killed the leader")
	must.NoError(t, leader.Restart(ctx))
	listsRunning("restarted it")
	leader.Kill()
	listsRunning("killed it as a follower")
	must.NoError(t, leader.Restart(ctx))
	listsRunning("restarted it")

	host.Fail(true)
	leader, err = c.Leader(ctx)
	must.NoError(t, err)
	leader.Kill()
	addrs[slices.Index(c.Nodes, leader)] = "127.0.1.9"
	must.NoError(t, leader.Restart(ctx))
	reportsFailure(true)
	status, err := c.Run(ctx, "status")
	must.NoError(t, err)
	t.Log(status)
	host.Fail(false)
	listsRunning("the provider is back, and the former leader has another address")
	reportsFailure(false)
	for _, node := range c.Nodes {
		if log, err := os.ReadFile(node.Log); err != nil || strings.Contains(string(log), dnsprovider.Token) {
			t.Errorf("the log of %s has the token, or cannot be read: %v", node.Name, err)
		}
	}
}
