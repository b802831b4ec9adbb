package ssh

import (
	"testing"

	"waypoint/test/must"
)

func TestScriptsForThisMachineNeedNoSSH(t *testing.T) {
	for uid, want := range map[string]string{"0": "||proxy", "1000": "sudo||proxy"} {
		for _, destination := range []string{Here, "user@a"} {
			cfg := fakeSSH(t, "exit 255", uid, `shift; VIA=sudo exec "$@"`)
			cfg.Own = []string{"user@a"}
			cfg.Environ = append(cfg.Environ, "DOCKER_HOST=elsewhere", "https_proxy=proxy")
			c, err := Dial(t.Context(), cfg, destination)
			must.NoError(t, err)
			t.Cleanup(c.Close)
			got, err := c.Run(t.Context(), `echo "${VIA:-}|${DOCKER_HOST:-}|$https_proxy"`)
			if got != want || err != nil {
				t.Errorf("user %s got %q and %v from %s", uid, got, err, destination)
			}
			d, err := c.Start(t.Context(), "cat")
			must.NoError(t, err)
			t.Cleanup(d.Close)
			if got, err := d.Ask("echo"); got != "echo" || err != nil {
				t.Errorf("the dialog gives %q and %v", got, err)
			}
			if _, err := Dial(t.Context(), cfg, "user@b"); err == nil {
				t.Error("another machine was reached without ssh")
			}
		}
	}
}

func TestUserWithoutSudoReachesThisMachineWithSSH(t *testing.T) {
	cfg := fakeSSH(t, "export LOGIN=0"+noisyLogin, "${LOGIN:-1000}", "exit 1")
	cfg.Own = []string{"user@a"}
	if dial(t, cfg).isHere() {
		t.Error("scripts would run without root")
	}
}

func TestLoginRunsACommandLine(t *testing.T) {
	cfg := fakeSSH(t, `echo "ssh $*"`, "0", "")
	cfg.Own, cfg.ConfigFile = []string{"user@a"}, "file"
	for destination, want := range map[string]string{"user@a": "-v\n", "user@b": "ssh -F file -- user@b echo -v\n"} {
		cmd, err := Login(t.Context(), cfg, destination, []string{"echo", "-v"})
		must.NoError(t, err)
		if got, err := cmd.Output(); string(got) != want || err != nil {
			t.Errorf("%s gives %q and %v", destination, got, err)
		}
	}
	if _, err := Login(t.Context(), cfg, "-v", nil); err == nil {
		t.Error("an option passes for a destination")
	}
}
