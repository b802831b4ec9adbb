package state

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
)

func TestLabelsOfApps(t *testing.T) {
	long := strings.Repeat("a", 64)
	for _, c := range []struct {
		ref  *apppb.Ref
		want []string // beginnings
	}{
		{app("shop", "web", "default"), []string{"web", "web-shop", "web-shop-default", "web-shop-default-"}},
		{app("Shop", "My_Web.App", "x"), []string{"my-web-app", "my-web-app-shop", "my-web-app-shop-x", "my-web-app-shop-x-"}},
		{app("shop", "api", "default"), []string{"api-shop", "api-shop-default", "api-shop-default-"}},
		{app("shop", "a--v3", "w-"), []string{"a-v3", "a-v3-shop", "a-v3-shop-w", "a-v3-shop-w-"}},
		{app("shop", long, "default"), []string{"aaaa", "aaaa", "aaaa", "aaaa"}},
	} {
		got := labels(c.ref)
		if len(got) != len(c.want) {
			t.Errorf("%v: %q, want %q", c.ref, got, c.want)
			continue
		}
		for i, label := range got {
			exact := i < len(c.want)-1 && c.ref.GetApp() != long
			if !strings.HasPrefix(label, c.want[i]) || exact && label != c.want[i] {
				t.Errorf("%v: %q, want %q", c.ref, got, c.want)
			}
		}
	}
}

func TestLabelsAreValidAndLeaveRoomForDeployments(t *testing.T) {
	names := rapid.StringMatching(`[a-zA-Z0-9][a-zA-Z0-9_.-]{0,63}`)
	rapid.Check(t, func(t *rapid.T) {
		ref := app(names.Draw(t, "project"), names.Draw(t, "app"), names.Draw(t, "workspace"))
		list := labels(ref)
		if slices.Sort(list); len(slices.Compact(slices.Clone(list))) != len(list) && len(ref.GetApp()) < maxLabel {
			t.Fatalf("%v has a label twice: %q", ref, list)
		}
		for _, label := range list {
			deployment := deploymentLabel(label, 9999999)
			if len(deployment) > 63 || strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" ||
				strings.Contains(label, "--") || strings.HasPrefix(label, "-") || strings.HasSuffix(label, "-") || label == "" {
				t.Fatalf("%v has the label %q", ref, label)
			}
			if base, sequence := SplitLabel(deployment); base != label || sequence != 9999999 {
				t.Fatalf("%q is of deployment %d of %q", deployment, sequence, base)
			}
		}
	})
}

func TestOnlyExactLabelsAreOfDeployments(t *testing.T) {
	for label, want := range map[string]uint64{
		"web--v3": 3, "web": 0, "web--v": 0, "web--v03": 0, "web--v+3": 0, "web--v3x": 0, "web--v99999999999999999999": 0,
	} {
		base, got := SplitLabel(label)
		if got != want || got == 0 && base != label {
			t.Errorf("%q is of deployment %d of %q, want %d", label, got, base, want)
		}
	}
}

// served has a released deployment of shop/web with a label and a domain.
func served(service *deploymentpb.Service) *Store {
	s := New()
	web := app("shop", "web", "default")
	commit(s, func(w *WriteTx) {
		Put(w, &hostnamepb.Hostname{Name: "web", App: web})
		Put(w, &hostnamepb.Hostname{Name: "zoo.example.com", App: web})
		Put(w, &deploymentpb.Deployment{Id: "d3", App: web, Sequence: 3, Entrypoint: true, Service: service, CreatedAt: at(1)})
		Put(w, &deploymentpb.Release{Id: "r", App: web, Sequence: 1, DeploymentId: "d3", Status: deploymentpb.Status_STATUS_SUCCEEDED, CreatedAt: at(1)})
	})
	return s
}

func TestHostsOfAnApp(t *testing.T) {
	for name, c := range map[string]struct {
		service  *deploymentpb.Service
		settings *hostnamepb.Settings
		want     []string // of the domain, the label and the deployment
	}{
		"by default":         {nil, nil, []string{"zoo.example.com", "web.localhost", "web--v3.localhost"}},
		"with a domain":      {nil, &hostnamepb.Settings{Domain: new("apps.test")}, []string{"zoo.example.com", "web.apps.test", "web--v3.apps.test"}},
		"off":                {nil, &hostnamepb.Settings{Off: new(true)}, []string{"", "", ""}},
		"a worker":           {&deploymentpb.Service{Worker: true}, nil, []string{"", "", ""}},
		"without a hostname": {&deploymentpb.Service{NoHostname: true}, nil, []string{"zoo.example.com", "", ""}},
	} {
		t.Run(name, func(t *testing.T) {
			s := served(c.service)
			if c.settings != nil {
				commit(s, func(w *WriteTx) { Put(w, c.settings) })
			}
			tx := s.Read()
			var got []string
			for _, h := range tx.Hostnames(app("shop", "web", "default")) {
				got = append(got, tx.HostOf(h))
			}
			want(t, "hosts", append(got, tx.HostOfDeployment(tx.Deployment("d3"))), c.want)
		})
	}
}

func TestFindingHosts(t *testing.T) {
	tx := served(nil).Read()
	for host, want := range map[string]struct {
		name     string
		sequence uint64
	}{
		"web.localhost":       {"web", 0},
		"web--v3.localhost":   {"web", 3},
		"zoo.example.com":     {"zoo.example.com", 0},
		"web":                 {},
		"localhost":           {},
		"x.web.localhost":     {},
		"api.localhost":       {},
		"web.apps.test":       {},
		"www.zoo.example.com": {},
		"":                    {},
	} {
		h, sequence := tx.FindHost(host)
		if h.GetName() != want.name || h != nil && sequence != want.sequence {
			t.Errorf("%q: hostname %v and deployment %d, want %v", host, h, sequence, want)
		}
	}
}
