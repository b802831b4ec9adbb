package cli_test

import (
	"testing"

	"waypoint/command"
	"waypoint/test/clitest"
)

// newTestEnv returns a fixture that runs command lines with the table of all commands.
func newTestEnv(t *testing.T) *clitest.Fixture {
	t.Helper()
	return clitest.New(t, command.Main)
}
