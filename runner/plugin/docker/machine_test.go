package docker

import (
	"errors"
	"io"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

func testMissingDirectory(b *fixture, image *plugin.Artifact, inSwarm bool) {
	req := b.request(image, func(body *Body) { body.Binds = []string{"/no/such/directory:/data"} })
	want := "/no/such/directory (on machine " + b.engine().MachineName(b.Context()) + "): create it there"
	if inSwarm {
		d, _ := b.deploy(req)
		b.await(d, 1, "to name its machine", func(s plugin.InstanceStatus) bool { return strings.Contains(s.Reason, want) })
		return
	}
	b.deployment(req)
	if _, err := (Platform{}).Deploy(b.Context(), req); err == nil || !strings.Contains(err.Error(), want) {
		b.Errorf("error is %v", err)
	}
}

func testServiceOfAnotherSwarm(t *testing.T) {
	err := Platform{}.Destroy(t.Context(), &plugin.DestroyRequest{Deployment: plugin.Deployment{ID: "none", Data: []byte(`{"swarm":"old"}`)}, Output: io.Discard})
	var other *plugin.OtherSwarmError
	if !errors.As(err, &other) || other.Here == "" || !errs.Is(err, errs.Conflict) {
		t.Errorf("error is %v", err)
	}
}
