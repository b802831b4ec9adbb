package copies

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
	"waypoint/test/must"
)

// script runs a script of the shell in the machine's files of the volume.
func (m *machine) script(text string) {
	m.cluster.t.Helper()
	if output, err := exec.Command("sh", "-ec", `cd "$0"; `+text, m.path("")).CombinedOutput(); err != nil {
		m.cluster.t.Fatalf("%s: %v: %s", text, err, output)
	}
}

func TestClonesThatACopyCannotShareArrive(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"by the writer", "in a handover"} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			c := start(t)
			a, b := c.machine("a"), c.machine("b")
			ballast := make([]byte, 4<<20)
			rand.Read(ballast)
			must.NoError(t, os.WriteFile(a.path("ballast"), ballast, 0o600))
			// Only on a does the file lack checksums, so a cannot share its data with a new file.
			a.script("touch table; chattr +C table; yes row | head -c 65536 >>table")
			c.post("first")
			c.awaitWriter("a", "b", "c")
			c.move("b")
			c.awaitWriter("b", "a", "c")
			before, limit := a.received.Load(), int64(1<<20)
			if when == "in a handover" {
				b.off()
				// "btrfs receive" gets so large a round, and refuses it until it comes without clones.
				b.script("cp --reflink table dump; yes | head -c 5M >large")
				limit += 2 * 5 << 20
				c.move("a")
				b.on()
				c.awaitWriter("a", "b", "c")
			} else {
				b.script("cp --reflink table dump")
			}
			c.await("the clone on a", func(*copiespb.Volume) bool { return a.has("dump", "row\nrow\n") })
			if got := a.received.Load() - before; got > limit {
				t.Errorf("a has received %d bytes for a clone of 64 KiB", got)
			}
		})
	}
}

func TestATakeoverKeepsTheRoundsBeforeItsOwn(t *testing.T) {
	t.Parallel()
	c := start(t)
	a, b := c.machine("a"), c.machine("b")
	c.machine("c").off()
	c.post("settings")
	c.awaitWriter("a", "b")
	// The app has begun to overwrite the file, and two rounds catch it empty. Each step is one change.
	must.NoError(t, os.Truncate(a.path("settings"), 0))
	c.await("the empty file", func(*copiespb.Volume) bool {
		all := b.rounds()
		data, err := os.ReadFile(filepath.Join(all[len(all)-1], "settings"))
		return err == nil && len(data) == 0
	})
	must.NoError(t, os.Symlink("settings", a.path("link")))
	c.await("another round", func(*copiespb.Volume) bool {
		all := b.rounds()
		_, err := os.Lstat(filepath.Join(all[len(all)-1], "link"))
		return err == nil
	})
	a.off()
	a.setLost(true)
	c.machine("c").on()
	c.awaitWriter("b", "c")
	c.move("c")
	c.awaitWriter("c", "b")

	dir := c.machine("c").path("")
	isWhole := func(dir string) bool {
		data, _ := os.ReadFile(filepath.Join(dir, "settings"))
		return string(data) == "settings"
	}
	snapshots := c.state().GetSnapshots()
	at := slices.IndexFunc(snapshots, func(s *copiespb.Snapshot) bool { return isWhole(dir + "." + s.GetId()) })
	if at < 0 || isWhole(dir) {
		t.Fatalf("only a snapshot should have the whole file: %v", snapshots)
	}
	var err error
	c.do(func(w handover.World) { err = w.Restore(c.volume, snapshots[at].GetId(), "UNDO") })
	must.NoError(t, err)
	c.awaitWriter("c", "b")
	if !isWhole(dir) {
		t.Error("the restore has not brought the file back")
	}
}
