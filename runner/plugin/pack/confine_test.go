package pack

import (
	"encoding/json"
	"testing"

	"waypoint/internal/allowance"
	dockerengine "waypoint/runner/engine"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestAConfinedJobMayDeployWhatItHasBuilt(t *testing.T) {
	f := newFixture(t, map[string]string{"site.txt": "true\n"})
	f.app.Forbidden = allowance.OfConfined()
	built := f.build(body{}, "build 1 as")
	var labels map[string]string
	text := dockerd.Docker(t, "inspect", "--format={{json .Config.Labels}}", built)
	must.NoError(t, json.Unmarshal([]byte(text), &labels))
	must.NoError(t, dockerengine.AdmitLabels(f.app, labels))
}
