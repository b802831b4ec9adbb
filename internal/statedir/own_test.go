package statedir_test

import (
	"testing"
	"testing/fstest"

	"waypoint/internal/statedir"
	"waypoint/test/must"
)

func TestRecoveryFilesAreNoPartOfAProject(t *testing.T) {
	entries, err := fstest.MapFS{"waypoint.hcl": {}, "waypoint.recovery": {}, "waypoint.recovery.1": {}}.ReadDir(".")
	must.NoError(t, err)
	for _, entry := range entries {
		if got := statedir.FindOwn().Has(entry); got == (entry.Name() == "waypoint.hcl") {
			t.Errorf("%s is left out: %v", entry.Name(), got)
		}
	}
}
