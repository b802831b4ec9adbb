package docker

import (
	"testing"

	"waypoint/test/dockerd"
)

func testReadOnlyServiceWithFiles(b *fixture) {
	req := b.request(b.build(forever, nil), func(body *Body) {
		body.ReadOnly = true
		body.User = "1000"
	})
	req.Entrypoint.Files = []string{"/start"}
	d, _ := b.deploy(req)
	b.awaitRunning(d, 1)
	dockerd.Docker(b, "exec", b.containers(d.ID)[0].ID, "sh", "-ec", "echo true >/start; chmod +x /start; /start")
	if shared, err := (Platform{}).Shared(b.Context(), &d); err != nil || len(shared) > 0 {
		b.Errorf("the files count as data: %q, %v", shared, err)
	}
}

func TestKeptFilesNeedAWritableVolume(t *testing.T) {
	for lasting, isValid := range map[string]bool{
		"/data/a": true, "/fixed/a": false, "/data/../a": false, "/database/a": false, "/data/a\nb": false, "": false,
	} {
		body := &Body{Volumes: []string{"a:/data/", "b:/fixed:ro"}, KeepFiles: map[string]string{"/a": lasting}}
		if err := body.checkKeptFiles(); (err == nil) != isValid {
			t.Errorf("%q: %v", lasting, err)
		}
	}
}
