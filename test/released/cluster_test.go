package released

import (
	"context"
	"os"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/harness"
)

// root is the module's root folder.
const root = "../.."

// bin is the folder of this source's binaries.
var bin string

func TestMain(m *testing.M) { os.Exit(harness.Main(&bin, m.Run)) }

// newCluster prepares a cluster that ends with the test, and limits the test's time.
func newCluster(t *testing.T) (context.Context, *harness.Cluster) {
	t.Helper()
	c := harness.ForTest(t, bin)
	ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(3*time.Minute))
	t.Cleanup(cancel)
	return ctx, c
}
