// Package need lets a test say what it needs besides Go, git and make. It must not install anything.
//
// The variable WAYPOINT_TEST_NEEDS decides what becomes of such a test:
//
//	unset    The test runs if this machine has what it needs, and is skipped otherwise.
//	skip     The test is skipped, so that "make test" does the same on every machine.
//	require  The test fails if something is missing, so that "make ci" cannot lose a test unnoticed.
package need

import (
	"os"
	"os/exec"
	"testing"
)

const (
	envMode     = "WAYPOINT_TEST_NEEDS"
	modeSkip    = "skip"
	modeRequire = "require"
)

// That ends the test unless it may use something, such as "a Docker engine".
func That(t testing.TB, what string, isPresent bool) {
	t.Helper()
	mode := os.Getenv(envMode)
	if mode == modeRequire && !isPresent {
		t.Fatalf(`this test needs %s: run "make setup" and the tests as root`, what)
	}
	if mode == modeSkip || !isPresent {
		t.Skipf(`this test needs %s: "make ci" runs it`, what)
	}
}

// SkipsAll reports whether only those tests run that need nothing.
func SkipsAll() bool { return os.Getenv(envMode) == modeSkip }

// MayUseRoot reports whether tests that need root run.
func MayUseRoot() bool { return os.Geteuid() == 0 && !SkipsAll() }

// Root ends the test unless it may use root's privileges.
func Root(t testing.TB) {
	t.Helper()
	That(t, "root", MayUseRoot())
}

// Programs ends the test unless it may use these programs. A name without a slash must be in PATH.
func Programs(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		_, err := exec.LookPath(name)
		That(t, "the program "+name, err == nil)
	}
}
