package e2e

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/go-units"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/usagepb"
	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// TestTopAgreesWithDockerStats runs an app that holds 48 MiB, has as much file cache, and uses all the CPU that it may.
func TestTopAgreesWithDockerStats(t *testing.T) {
	dockerd.Need(t)
	ctx, c := testContext(t), startForContainers(t)
	d, err := harness.Deploy(ctx, c, "busy")
	must.NoError(t, err)
	const app = "dd if=/dev/zero of=/disk/$(hostname) bs=1M count=48; dd if=/dev/zero bs=48M count=1 | { head -c1 >/dev/null; while :; do :; done; }"
	disk := t.TempDir() // the engine's files are in memory
	must.NoError(t, os.Chmod(disk, 0o777))
	kinds := map[string][]string{"top-host": {"--cgroupns=host"}, "top-private": {"--cgroupns=private", "--init", "--user=65532"}}
	for name, flags := range kinds {
		args := []string{"run", "--detach", "--name=" + name, "--hostname=" + name, "--cpus=0.2", "--memory=256m", "-v", disk + ":/disk",
			"-v", filepath.Join(binDir, "waypoint-entrypoint") + ":/waypoint-entrypoint:ro", "--entrypoint=/waypoint-entrypoint"}
		for _, variable := range d.Environ() {
			if strings.HasPrefix(variable, "WAYPOINT_") {
				args = append(args, "-e", variable)
			}
		}
		dockerd.Docker(t, slices.Concat(args, flags, []string{"busybox", "sh", "-c", app})...)
		t.Cleanup(func() { dockerd.Docker(t, "rm", "--force", name) })
	}
	must.NoError(t, harness.Until(ctx, 2*time.Minute, func() error {
		var top usagepb.ListResponse
		if err := c.Query(ctx, &top, "top"); err != nil {
			return err
		}
		if len(top.GetInstances()) != len(kinds) {
			return fmt.Errorf("top has %v", &top)
		}
		for _, i := range top.GetInstances() {
			if err := agreesWithDocker(t, i); err != nil {
				return err
			}
		}
		return nil
	}))
}

func agreesWithDocker(t *testing.T, i *usagepb.Instance) error {
	u := i.GetUsage()
	if !u.GetCgroup() || u.GetMemoryBytes() < 48<<20 || u.GetMemoryLimitBytes() != 256<<20 || u.GetCpuLimitMillicores() != 200 || u.GetCpuMillicores() == 0 || u.CPUShare() > 1.5 {
		return fmt.Errorf("top has %v", i)
	}
	stats := dockerd.Docker(t, "stats", "--no-stream", "--format={{.MemUsage}} {{.CPUPerc}}", i.GetMachine())
	memory, err := units.RAMInBytes(strings.Fields(stats)[0])
	must.NoError(t, err)
	t.Logf("%s: top has %v, and docker stats %s", i.GetMachine(), u, stats)
	if math.Abs(float64(memory)-float64(u.GetMemoryBytes())) > 4<<20 { // CPU depends on what else runs at the moment
		return fmt.Errorf("the memory of %s differs", i.GetMachine())
	}
	return nil
}

func TestThePeaksOfAnAppOutliveItsServer(t *testing.T) {
	t.Parallel()
	ctx, c := testContext(t), startCluster(t, 1, func(c *harness.Cluster) { c.AnyPort = true })
	d, err := harness.Deploy(ctx, c, "shop")
	must.NoError(t, err)
	app, err := d.StartInstance(nil, nil, "sleep", "600")
	must.NoError(t, err)
	defer app.Stop(10 * time.Second)
	conn, err := c.Dial(0)
	must.NoError(t, err)
	defer conn.Close()
	hasPeaks := func() error {
		request := &usagepb.HistoryRequest{App: d.App, Span: durationpb.New(7 * 24 * time.Hour)}
		history, err := usagepb.NewUsageServiceClient(conn.Conn()).History(ctx, request)
		if err == nil && len(history.GetPeaks()) == 0 {
			return errors.New("the app has no peaks")
		}
		return err
	}
	must.NoError(t, harness.Until(ctx, time.Minute, hasPeaks))
	app.Stop(10 * time.Second)
	must.NoError(t, c.Nodes[0].Restart(ctx))
	must.NoError(t, harness.Until(ctx, time.Minute, hasPeaks))
}
