package entrypoint

import (
	"os/exec"
	"strings"
	"testing"

	"waypoint/entrypoint"
)

func TestTheCommandMayOpenAsManyFilesAsTheHardLimitAllows(t *testing.T) {
	d := deploy(t)
	addr := node(t).addr
	for name, c := range map[string]struct {
		env  []string
		want string
	}{
		"by default":      {d.env(addr), "2048"},
		"if it is kept":   {d.env(addr, entrypoint.EnvKeepFileLimit+"=1"), "1024"},
		"as a plain init": {[]string{}, "1024"},
	} {
		const script = `ulimit -Sn 1024 && ulimit -Hn 2048 && exec "$0" /bin/sh -c 'ulimit -Sn'`
		cmd := exec.CommandContext(t.Context(), "sh", "-c", script, built.entrypoint)
		cmd.Env = c.env
		printed, err := cmd.Output()
		if got := strings.TrimSpace(string(printed)); err != nil || got != c.want {
			t.Errorf("%s, the soft limit is %q, %v; want %s", name, got, err, c.want)
		}
	}
}
