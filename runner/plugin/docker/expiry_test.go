package docker

import (
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/runner/engine"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestOnlyExpiredVolumesArePruned(t *testing.T) {
	dockerd.Need(t)
	create := func(name, label string) {
		dockerd.Docker(t, "volume", "create", "--label="+label, name)
		t.Cleanup(func() { dockerd.Docker(t, "volume", "rm", "--force", name) })
	}
	expiresIn := func(d time.Duration) string {
		return engine.LabelExpires + "=" + time.Now().Add(d).Format(time.RFC3339)
	}
	create("expiry-past", expiresIn(-time.Minute))
	create("expiry-future", expiresIn(time.Hour))
	create("expiry-unreadable", engine.LabelExpires+"=soon")
	create("expiry-none", "other=label")

	must.NoError(t, engine.PruneExpired(t.Context()))
	left := strings.Fields(dockerd.Docker(t, "volume", "ls", "--quiet", "--filter=name=expiry-"))
	slices.Sort(left)
	if want := []string{"expiry-future", "expiry-none", "expiry-unreadable"}; !slices.Equal(left, want) {
		t.Errorf("the volumes %q are left, want %q", left, want)
	}
}
