//go:build linux

package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"waypoint/test/faults/disk"
	"waypoint/test/harness"
)

// diskFaults are what happens to nodes' data directories.
func diskFaults() []fault {
	return []fault{
		{name: "slow disk", begin: slowDisk},
		{name: "failing fsync", begin: failSync},
		{name: "full disk", begin: fullDisk},
		{name: "hanging disk", begin: hangDisk},
	}
}

// mount puts the data directory of a node that does not run yet on a disk of its
// own.
func (w *testbed) mount(name string) error {
	front := filepath.Join(w.dir, name)
	back := w.behindDisk(front)
	for _, dir := range []string{front, back} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	d, err := disk.Mount(front, back)
	if err == nil {
		w.disks[name] = d
	}
	return err
}

// behindDisk returns where a file on a node's disk is stored.
func (w *testbed) behindDisk(path string) string {
	return filepath.Join(w.dir, "disks", strings.TrimPrefix(path, w.dir))
}

// unmount ends all disks. The nodes have ended.
func (w *testbed) unmount() error {
	var failed []error
	for _, d := range w.disks {
		failed = append(failed, d.Unmount())
	}
	return errors.Join(failed...)
}

// failDisk makes the disk of a node fail. The node may exit because of that, and
// is started again when the disk works.
func (s *injection) failDisk(ctx context.Context, what string, fail func(d *disk.Disk, on bool)) healFunc {
	n := s.victim(ctx)
	s.timeline.note("%s of %s", what, n.Name)
	s.allowExit(n)
	fail(s.disks[n.Name], true)
	return func(context.Context) error {
		fail(s.disks[n.Name], false)
		s.timeline.note("end of: %s of %s", what, n.Name)
		return nil
	}
}

func slowDisk(ctx context.Context, s *injection) (healFunc, error) {
	delay := s.between(10*time.Millisecond, 200*time.Millisecond)
	return s.failDisk(ctx, fmt.Sprintf("disk that is slower by %s", delay.Round(time.Millisecond)), func(d *disk.Disk, on bool) {
		if on {
			d.SetDelay(delay)
		} else {
			d.SetDelay(0)
		}
	}), nil
}

func failSync(ctx context.Context, s *injection) (healFunc, error) {
	return s.failDisk(ctx, "failing fsync", (*disk.Disk).FailSync), nil
}

func fullDisk(ctx context.Context, s *injection) (healFunc, error) {
	return s.failDisk(ctx, "full disk", (*disk.Disk).Full), nil
}

// hangDisk makes every call to a disk hang. Its node must not stay leader.
func hangDisk(ctx context.Context, s *injection) (healFunc, error) {
	return s.failDisk(ctx, "hanging disk", (*disk.Disk).Hang), nil
}

// allowExit notes that a node may exit by itself once. It can still look healthy for some
// seconds after its disk has failed.
func (w *testbed) allowExit(n *harness.Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ending[n] = true
}

// restartExited starts a node that was allowed to exit and has.
func (w *testbed) restartExited(ctx context.Context, n *harness.Node) error {
	w.mu.Lock()
	may := w.ending[n]
	delete(w.ending, n)
	w.mu.Unlock()
	if !may {
		return fmt.Errorf("node %s has exited unexpectedly:\n%s", n.Name, n.LastLog(5))
	}
	w.timeline.note("%s has ended: start it", n.Name)
	return n.Start(ctx)
}
