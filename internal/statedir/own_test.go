package statedir_test

import (
	"strings"
	"testing"
	"testing/fstest"

	"waypoint/internal/statedir"
	"waypoint/test/must"
)

func TestRecoveryFilesAreNoPartOfAProject(t *testing.T) {
	content := `{"waypoint_recovery": 1, "identity": "AGE-SECRET-KEY-1QYPQXPQ9QCRSSZG2"}` + strings.Repeat("\n", 300)
	files := fstest.MapFS{
		"kept.hcl":            {},
		"kept.md":             {Data: []byte(strings.ReplaceAll(content, "1QYP", "..."))},
		"waypoint.recovery":   {},
		"waypoint.recovery.1": {},
		"notes.txt":           {Data: []byte(content)},
		"utf16.txt":           {Data: []byte("\xff\xfe" + strings.Join(strings.Split(content, ""), "\x00"))},
	}
	entries, err := files.ReadDir(".")
	must.NoError(t, err)
	for _, entry := range entries {
		if got := statedir.FindOwn().Has(files, entry.Name(), entry); got == strings.HasPrefix(entry.Name(), "kept.") {
			t.Errorf("%s is left out: %v", entry.Name(), got)
		}
	}
}
