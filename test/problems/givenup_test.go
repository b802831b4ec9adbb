package problems_test

import (
	"strings"
	"testing"

	"waypoint/api/authpb"
	"waypoint/api/deploymentpb"
)

func TestAnAppThatIsGivenUpIsNotSaidToRestart(t *testing.T) {
	w := newWorld(t)
	w.exit("web1", "web2", "old1", "old2")
	edit(w, w.Store.Read().ServingDeployment(shop("web")), func(d *deploymentpb.Deployment) {
		d.Service = &deploymentpb.Service{MaxEarlyFailures: 3}
		d.EarlyFailures = 3
	})
	text := strings.Join(strings.Fields(w.login(w.UserWith(authpb.Role_ROLE_VIEWER)).status()), " ")
	for part, want := range map[string]bool{
		"given up after 3 early failures":  true,
		"is down: it is not started again": true,
		"again and again":                  false,
		"exit code":                        false,
	} {
		if strings.Contains(text, part) != want {
			t.Errorf("want %q: %t, in %s", part, want, text)
		}
	}
}
