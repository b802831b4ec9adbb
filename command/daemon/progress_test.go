package daemon

import (
	"strings"
	"testing"
	"time"

	"waypoint/test/clitest"
)

func TestMigrateLogReportsProgress(t *testing.T) {
	w := clitest.New(t, nil)
	var out strings.Builder
	now := time.Unix(0, 0)
	w.Stderr, w.Now = &out, func() time.Time { return now }
	progress := copyProgress(w.Env)
	for done := range uint64(5) {
		progress(done, 4)
		now = now.Add(600 * time.Millisecond)
	}
	if want := "Copied 2 of 4 entries.\nCopied 4 of 4 entries.\n"; out.String() != want {
		t.Errorf("printed %q, want %q", out.String(), want)
	}
}
