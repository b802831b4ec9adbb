package docker

import (
	"math"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/internal/need"
	"waypoint/internal/wait"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestALimitedAppDeletesButDoesNotWrite(t *testing.T) {
	need.Root(t)
	e := needEngine(t)
	v := &copiespb.Volume{Id: "LIMITED", Project: "shop", Name: "exports"}
	const script = `trap "" XFSZ; cd /dev/shm; while sleep 0.1; do
		if echo text 2>/dev/null >file; then did=writes; else did=fails; fi; rm file && echo $did; done`
	start := func(mount string) string {
		id := dockerd.Docker(t, "run", "--detach", "--network=none", "--user=1234:567", "--volume="+mount,
			"busybox", "sh", "-c", script)
		t.Cleanup(func() { dockerd.Docker(t, "rm", "--force", id) })
		return id
	}
	t.Cleanup(func() { dockerd.Docker(t, "volume", "rm", v.Source()) })
	writer, reader := start(v.Source()+":/data"), start(v.Source()+":/data:ro")
	await := func(id, want string) {
		t.Helper()
		wait.For(t, time.Minute, "an app that "+want, func() bool { return dockerd.Docker(t, "logs", "--tail=1", id) == want })
	}
	must.NoError(t, e.LimitFiles(t.Context(), v, 0))
	await(writer, "fails")
	await(reader, "writes")
	must.NoError(t, e.LimitFiles(t.Context(), v, math.MaxUint64))
	await(writer, "writes")
}
