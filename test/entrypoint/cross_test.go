//go:build faults

package entrypoint

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// This takes long: it compiles all packages of the entrypoint for another architecture.
func TestBinaryIsSmallOnEachArchitecture(t *testing.T) {
	for _, arch := range []string{"amd64", "arm64"} {
		t.Run(arch, func(t *testing.T) {
			dir := t.TempDir()
			cmd := exec.Command("../../scripts/build", dir, "waypoint-entrypoint")
			cmd.Env = append(os.Environ(), "GOOS=linux", "GOARCH="+arch)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("build the entrypoint: %v\n%s", err, out)
			}
			checkSize(t, filepath.Join(dir, "waypoint-entrypoint"))
		})
	}
}
