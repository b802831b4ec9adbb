package setup

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"waypoint/test/must"
)

// shellBelow runs scripts whose first argument is a path, with that path below a directory and without groups.
type shellBelow struct {
	Shell
	root string
}

func (s shellBelow) Pipe(ctx context.Context, _ io.Reader, script string, args ...string) (string, error) {
	args = append([]string{"-euc", "chgrp() { :; }\n" + script, "sh", s.root + args[0]}, args[1:]...)
	out, err := exec.CommandContext(ctx, "sh", args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, out)
	}
	return strings.TrimRight(string(out), "\n"), err
}

func TestAddedServerGetsTheDNSProvider(t *testing.T) {
	const script = "#!/bin/sh\necho \"$1\"\n"
	for _, tt := range []struct{ program, text, want string }{
		{providerDir + "/provider", script, "<nil>"},
		{providerDir + "/provider", "\x7fELF\x00", "copy it from another server"},
		{providerDir + "/../provider", script, "copy it from another server"},
	} {
		s, old, added := adding(t, "a", "b"), t.TempDir(), t.TempDir()
		model := s.peers[0]
		model.serverConfig = configOf(t, model.serverConfig.edit(nil, []setting{
			{"dns_provider", tt.program}, {"dns_token", "@" + providerDir + "/token"}, {"dns_names", "example.com"},
		}))
		must.NoError(t, os.MkdirAll(old+providerDir, 0o700))
		must.NoError(t, os.WriteFile(old+tt.program, []byte(tt.text), 0o700))
		must.NoError(t, os.WriteFile(old+providerDir+"/token", []byte("secret"), 0o600))
		p := planOf(t, s)
		wantText(t, p.serverConfigOf(p.Machines[0]), tt.program, `dns_token = "@/etc`, `dns_names = "example.com"`)

		run := &Setup{Plan: p, survey: s, links: map[*facts]*link{
			model:               {Host: &Host{Shell: shellBelow{root: old}}},
			p.Machines[0].facts: {Host: &Host{Shell: shellBelow{root: added}}},
		}}
		err := copyProviderFiles(t.Context(), run, p.Machines[0])
		wantText(t, fmt.Sprint(err), tt.want)
		if err == nil {
			out, err := exec.CommandContext(t.Context(), added+tt.program, "up").Output()
			must.NoError(t, err)
			wantEqual(t, string(out), "up\n")
			token, err := os.Stat(added + providerDir + "/token")
			must.NoError(t, err)
			wantEqual(t, token.Mode(), os.FileMode(0o640))
		}
	}
}
