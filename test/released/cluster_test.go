package released

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"waypoint/test/harness"
)

// root is the module's root folder.
const root = "../.."

// bin is the folder of this source's binaries.
var bin string

func TestMain(m *testing.M) {
	var err error
	if bin, err = os.MkdirTemp("", "waypoint-released-"); err == nil {
		err = harness.Build(bin)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(bin)
	m.Run()
}

// newCluster prepares a cluster that ends with the test, and limits the test's time.
func newCluster(t *testing.T) (context.Context, *harness.Cluster) {
	t.Helper()
	c := harness.New(bin, t.TempDir())
	c.AnyPort = true
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := c.Close(ctx); err != nil {
			t.Error(err)
		}
		if t.Failed() && len(c.Nodes) > 0 {
			t.Log(c.Nodes[0].LastLog(10))
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	return ctx, c
}
