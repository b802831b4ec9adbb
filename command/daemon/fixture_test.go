package daemon_test

import (
	"testing"

	"waypoint/command"
	"waypoint/test/clitest"
)

const (
	idA = "01JNA00000000000000000000A"
	idB = "01JNB00000000000000000000B"
)

// newTestEnv returns a fixture that runs command lines with the table of all commands.
func newTestEnv(t *testing.T) *clitest.Fixture {
	t.Helper()
	return clitest.New(t, command.Main)
}
