package local

import (
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/test/must"
)

func TestEnvironmentIsNotInherited(t *testing.T) {
	t.Setenv("HOME", "/home/me")
	t.Setenv("TZ", "Asia/Tokyo")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("WAYPOINT_SERVER_TOKEN", "secret")
	b := newFixture(t)
	b.write("app", "#!/bin/sh\nenv | tr '\\n' ' ' >\"$DIR/env\"\necho >>\"$DIR/env\"\nexec sleep 300\n")
	req := b.request("d1", 1, nil)
	req.Port = 8080
	b.deploy(req)
	env := strings.Fields(b.read(filepath.Join(b.dir, "env")))
	for _, want := range []string{"HOME=/home/me", "TZ=Asia/Tokyo", "DIR=" + b.dir, "PORT=8080"} {
		if !slices.Contains(env, want) {
			t.Errorf("%s is missing: %v", want, env)
		}
	}
	if strings.Contains(strings.Join(env, " "), "secret") {
		t.Errorf("a secret of the runner is in %v", env)
	}
}

// Another process would answer the health checks of the new version.
func TestPortOfAnotherProcessIsRefused(t *testing.T) {
	listener, err := net.Listen("tcp", ":0")
	must.NoError(t, err)
	defer listener.Close()
	b := newFixture(t)
	b.write("app", "#!/bin/sh\nexec sleep 300\n")
	req := b.request("d1", 1, nil)
	req.Port = listener.Addr().(*net.TCPAddr).Port
	if _, err := b.platform.Deploy(t.Context(), req); !errs.Is(err, errs.Conflict) {
		t.Errorf("deploy: %v", err)
	}
}
