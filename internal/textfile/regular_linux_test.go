package textfile_test

import (
	"path/filepath"
	"syscall"
	"testing"

	"waypoint/internal/textfile"
	"waypoint/test/must"
)

func TestReadRegularDoesNotWaitForAPipe(t *testing.T) {
	path := filepath.Join(t.TempDir(), ".dockerignore")
	must.NoError(t, syscall.Mkfifo(path, 0o600))
	if _, err := textfile.ReadRegular(path, 100); err == nil {
		t.Error("it has read a pipe")
	}
}
