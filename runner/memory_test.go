package runner

import (
	"testing"

	"waypoint/entrypoint/usage"
	"waypoint/errs"
)

func TestAFailureNamesTheShortageOfMemoryThatTheEntrypointHasLogged(t *testing.T) {
	const atLimit = "the container reached its memory limit of 64 MiB"
	for output, want := range map[string]string{
		"Killed\n": "it ended",
		"Killed\n" + usage.KillPrefix + "the machine had no memory left": "it ended; the machine had no memory left",
		usage.KillPrefix + atLimit + "\nKilled\n": "it ended; " + atLimit +
			": if it needs more, raise mem_limit, or the memory in its resources",
	} {
		err := withShortage(errs.New(errs.Conflict, "it ended"), memoryShortage(output))
		if err.Error() != want || !errs.Is(err, errs.Conflict) {
			t.Errorf("after %q: got %q, want %q", output, err, want)
		}
	}
}
