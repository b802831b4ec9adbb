package runner_test

import (
	"strings"
	"testing"

	"waypoint/internal/allowance"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker"
	"waypoint/runner/plugin/docker/dockerfile"
	"waypoint/runner/plugin/kubernetes"
)

func TestBodiesNeedOnlyTheirOwnAllowance(t *testing.T) {
	for needs, bodies := range map[string][]plugin.Confinable{
		"": {
			&dockerfile.Body{CacheFrom: []string{"shop/web"}, CacheTo: []string{"type=inline"}},
			&docker.Body{Volumes: []string{"data:/data"}, Binds: []string{"./db:/db", "/etc/localtime:/etc/localtime:ro"}},
		},
		allowance.RunnerUser: {
			&dockerfile.Body{SSH: []string{"default"}},
			&dockerfile.Body{Context: "git@example.test:team/site.git"},
			&dockerfile.Body{CacheFrom: []string{"type=local,src=/srv"}},
			&dockerfile.Body{CacheTo: []string{"type=local,dest=/srv"}},
			&docker.Body{Labels: map[string]string{"waypoint.names": "true"}},
			&kubernetes.Body{Context: "waypoint-previews"},
		},
		allowance.MachineAddresses: {&dockerfile.Body{Network: "host"}},
		allowance.Directories:      {&docker.Body{Binds: []string{"/etc/localtime:/etc/localtime"}}},
	} {
		for _, body := range bodies {
			app := plugin.App{Project: "shop", Dir: t.TempDir(), Temporary: true, Forbidden: allowance.OfConfined()}
			if err := body.Admit(app); needs != "" && (err == nil || !strings.Contains(err.Error(), "-project=shop "+needs)) {
				t.Errorf("%+v does not need %s: %v", body, needs, err)
			}
			app.Forbidden = allowance.Missing(app.Forbidden, []string{needs})
			if err := body.Admit(app); err != nil {
				t.Errorf("%+v needs more than %q: %v", body, needs, err)
			}
		}
	}
}

func TestARecordedDeploymentGetsNoKubeconfigOfTheRunner(t *testing.T) {
	recorded := plugin.Deployment{Data: []byte(`{"target": {"namespace": "shop"}}`)}
	t.Setenv("KUBECONFIG", t.TempDir()) // Even without the refusal, the test reaches no cluster.
	_, err := kubernetes.Platform{}.Status(plugin.WithoutLogins(t.Context(), "shop"), &recorded)
	if err == nil || !strings.Contains(err.Error(), allowance.RunnerUser) {
		t.Errorf("the error is %v", err)
	}
}

func TestAConfinedJobNamesNoVolumeByATemplate(t *testing.T) {
	body := &docker.Body{ExternalVolumes: []string{`{{"waypoint-servers"}}:/data`}}
	err := body.Admit(plugin.App{Forbidden: []string{allowance.RunnerUser}})
	if err == nil || !strings.Contains(err.Error(), "has a template") {
		t.Errorf("the error is %v", err)
	}
}
