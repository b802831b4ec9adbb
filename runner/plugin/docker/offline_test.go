package docker

import (
	"slices"
	"testing"

	"waypoint/internal/confined"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

func TestOfflineAppHasNoWayPastTheFirewall(t *testing.T) {
	req := &plugin.DeployRequest{App: plugin.App{Offline: true}}
	req.Entrypoint.ServerAddrs = []string{"192.0.2.1:9701"}
	body := &Body{Labels: map[string]string{confined.Label: ""}, Container: &Tuning{DNS: []string{"192.0.2.53"}}}
	if err := keepOffline(req, body); err != nil || !slices.Equal(body.Container.DNS, []string{"127.0.0.1"}) {
		t.Errorf("the name servers are %v: %v", body.Container.DNS, err)
	}
	if label := instanceLabels(req, body)[confined.Label]; label != confined.Offline || relayNetwork(req) == "host" {
		t.Errorf("the label is %q, and the relay's network is %s", label, relayNetwork(req))
	}
	for _, body := range []*Body{{Machine: &Access{HostNetwork: true}}, {Networks: []string{"proxy"}}} {
		if keepOffline(req, body) == nil {
			t.Errorf("%+v may start", body)
		}
	}
}

func TestOfflineAppStaysOffAMachineWithoutTheRules(t *testing.T) {
	body := &Body{Placement: []string{"disk == ssd"}}
	got := constraintsFor(plugin.App{Offline: true, LeakyHosts: []string{"c"}}, body, nil)

	want := []string{"node.labels.waypoint.label.disk==ssd", "node.hostname!=c", engine.NotOnLostNodes}
	if !slices.Equal(got, want) {
		t.Errorf("the constraints are %q, want %q", got, want)
	}
}
