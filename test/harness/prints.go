package harness

import (
	"os/exec"
	"strings"
	"testing"
)

// Prints runs a command, and logs and returns its output and errors as a terminal shows them. It ends the test unless
// the command exits with the code and prints the text. The text alone proves little, since an error can contain it too.
func Prints(t testing.TB, cmd *exec.Cmd, code int, text string) string {
	t.Helper()
	printed, err := cmd.CombinedOutput()
	out := string(printed)
	t.Logf("$ %s\n%s", cmd, out)
	if cmd.ProcessState.ExitCode() != code {
		t.Fatalf("the exit code is %d (%v), want %d", cmd.ProcessState.ExitCode(), err, code)
	}
	if !strings.Contains(out, text) {
		t.Fatalf("the output lacks %q", text)
	}
	return out
}
