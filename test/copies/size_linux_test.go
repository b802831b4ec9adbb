package copies

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
	"waypoint/machine/copies"
	"waypoint/test/must"
)

func (m *machine) LimitFiles(_ context.Context, _ *copiespb.Volume, bytes uint64) error {
	m.isLimited.Store(bytes != copies.NoFileLimit)
	return nil
}

// appendNoise adds bytes that do not compress to a file, without syncing them.
func appendNoise(t *testing.T, path string, bytes int) {
	t.Helper()
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	must.NoError(t, err)
	defer file.Close()
	noise := make([]byte, bytes)
	_, _ = rand.Read(noise)
	_, err = file.Write(noise)
	must.NoError(t, err)
}

func TestAVolumeOverItsSizeIsLimitedThenStoppedAndRecovers(t *testing.T) {
	t.Parallel()
	c := start(t)
	a := c.machine("a")
	c.do(func(handover.World) { c.volume.Options.SizeBytes = 1 << 20 })
	appendNoise(t, a.path("export"), 2<<20)
	c.await("the limit", func(v *copiespb.Volume) bool { return v.Shortage().IsFull() && a.isLimited.Load() })

	// Zeros take no room, so the store does not fill however late the writer looks.
	path := filepath.Join(c.state().Shortage().GetPath(), "export")
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	must.NoError(t, err)
	defer file.Close()
	c.await("the apps to be stopped", func(v *copiespb.Volume) bool {
		_, err := file.Write(make([]byte, 512<<10))
		must.NoError(t, err)
		return v.Shortage().GetStage() == copiespb.Shortage_STAGE_STOPPED
	})
	var stops int
	c.do(func(handover.World) { stops = a.stops })
	if _, err := os.Stat(a.path("")); err == nil || stops == 0 {
		t.Errorf("apps can run: they were stopped %d times, and their path has the error %v", stops, err)
	}

	must.NoError(t, os.Remove(path))
	c.await("the limit to end", func(v *copiespb.Volume) bool { return !v.Shortage().IsFull() && !a.isLimited.Load() })
	must.NoError(t, a.post("after", 1, patience))
}
