package operator_test

import (
	"testing"

	"waypoint/api/apppb"
	"waypoint/command"
	"waypoint/test/clitest"
)

const (
	idA        = "01JNA00000000000000000000A"
	idB        = "01JNB00000000000000000000B"
	hostnames  = "waypoint.hostname.HostnameService/"
	ssoService = "waypoint.sso.SSOService/"

	exitUnclear = 3   // the exit code of a check that cannot tell
	reportWidth = 100 // columns
	letsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"
)

func web() *apppb.Ref {
	return &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}
}

// newTestEnv returns a fixture that runs command lines with the table of all commands.
func newTestEnv(t *testing.T) *clitest.Fixture {
	t.Helper()
	return clitest.New(t, command.Main)
}
