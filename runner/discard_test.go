package runner

import "testing"

func TestComplaintsAboutNotBeingPID1(t *testing.T) {
	for output, want := range map[string]bool{
		"s6-overlay-suexec: fatal: can only run as pid 1":      true,
		"init: must be run as PID 1":                           true,
		"- runit: fatal: must be run as process no 1.":         true,
		"Can't run system mode unless PID 1.":                  true,
		"Tini is not running as PID 1":                         false, // and works
		"only worker with pid 12 is left":                      false,
		"add disable_entrypoint = true\ncan only run as pid 1": false,
	} {
		if asksForPID1(output) != want {
			t.Errorf("%q: %t", output, !want)
		}
	}
}

func TestTheLinesOfACrashEndBeforeTheRestart(t *testing.T) {
	const restart = "the command exited with code 1: starting it again in 1s"
	for output, want := range map[string]string{
		"starting\nfailed":                         "starting\nfailed",
		"failed\n" + restart + "\nstarting":        "failed",
		restart + "\nfailed":                       restart + "\nfailed",
		restart + "\nfailed\n" + restart + "\nnew": restart + "\nfailed",
	} {
		if got := beforeRestart(output); got != want {
			t.Errorf("beforeRestart(%q) = %q, want %q", output, got, want)
		}
	}
}
