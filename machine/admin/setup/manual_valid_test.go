package setup_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/command"
	"waypoint/machine/admin/setup"
	"waypoint/test/clitest"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

func TestServerAcceptsTheSettingsOfTheManualBesideThoseOfInit(t *testing.T) {
	w := clitest.New(t, command.Main)
	dir := t.TempDir()
	for name, content := range map[string]string{
		"otlp-url":    "https://otel.example.com:4318",
		"logs-ca.crt": testcert.NewCA(t).PEM(),
		"server.hcl":  strings.ReplaceAll(setup.ConfigOfTheManual(t), "/etc/waypoint", dir),
	} {
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	w.Prints("The configuration is valid.\n", "server", "validate-config", filepath.Join(dir, "server.hcl"))
}
