package docker

import (
	"strings"
	"testing"

	"waypoint/runner/plugin"
)

func TestOwnNamesAreThoseThatACheckMayAsk(t *testing.T) {
	for _, c := range []struct {
		replicas    int
		check, want string
	}{
		{1, "", ""},
		{1, "/healthy.sh", "web site"},
		{3, "/healthy.sh", ""},
		{3, "wget http://site:80/website", "site"},
	} {
		req := &plugin.DeployRequest{App: plugin.App{Name: "web"}}
		req.Entrypoint.HealthCommand = strings.Fields(c.check)
		body := &Body{Replicas: &c.replicas, Container: &Tuning{Aliases: []string{"site"}}}
		if got := strings.Join(ownNames(req, body), " "); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
