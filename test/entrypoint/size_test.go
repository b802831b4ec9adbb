package entrypoint

import (
	"os"
	"testing"

	"waypoint/test/must"
)

const maxSize = 11_000_000 // bytes, as the design promises

// The release binary stays small. test/imports checks which packages it contains.
func TestBinaryIsSmall(t *testing.T) { checkSize(t, built.entrypoint) }

func checkSize(t *testing.T, binary string) {
	t.Helper()
	info, err := os.Stat(binary)
	must.NoError(t, err)
	if info.Size() > maxSize {
		t.Errorf("the binary has %d bytes, at most %d are promised: find what it reaches now with \"go list -deps ./cmd/waypoint-entrypoint\"", info.Size(), maxSize)
	}
	t.Logf("%d bytes, %d below the limit", info.Size(), maxSize-info.Size())
}
