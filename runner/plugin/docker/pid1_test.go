package docker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

// withInits builds an image with the real init of BusyBox, linked as in Alpine, and a stand-in for s6-overlay 3: its
// /init runs s6-overlay-suexec, which refuses to be another process than the first.
func (b *fixture) withInits() *plugin.Artifact {
	b.Helper()
	for name, script := range map[string]string{
		"init":              "exec s6-overlay-suexec \"$@\"",
		"s6-overlay-suexec": "[ $$ = 1 ] || { echo 'fatal: can only run as pid 1'; exit 100; }\ntrap 'exit 0' TERM; while :; do sleep 0.1; done",
	} {
		must.NoError(b, os.WriteFile(filepath.Join(b.app.Dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o755))
	}
	return b.build("FROM busybox\nCOPY init /\nCOPY s6-overlay-suexec /bin/\nRUN mkdir -p /sbin && ln -s ../bin/busybox /sbin/init\nENTRYPOINT [\"/init\"]\n", nil)
}

func TestInitThatMustBePID1IsRefusedBeforeItStarts(t *testing.T) {
	b := newFixture(t)
	image := b.withInits()
	for want, entrypoint := range map[string][]string{`"/init" starts s6-overlay`: nil, `"init" starts BusyBox init`: {"init"}} {
		req := b.request(image, func(body *Body) { body.Entrypoint = entrypoint })
		d := b.deployment(req)
		_, err := Platform{}.Deploy(t.Context(), req)
		if !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "disable_entrypoint = true") {
			t.Errorf("error is %v, want %s", err, want)
		}
		if left := b.containers(d.ID); len(left) > 0 {
			t.Errorf("containers are %+v", left)
		}
	}

	own := filepath.Join(b.app.Dir, "s6-overlay-suexec")
	b.deploy(b.request(image, func(body *Body) { body.Binds = []string{own + ":/init:ro"} })) // not that of the image
	req := b.request(image, nil)
	req.Entrypoint.Binary = nil
	d, _ := b.deploy(req)
	if states := b.states(d); states["running"] != 1 {
		t.Errorf("without the entrypoint, the containers are %v", states)
	}
}
