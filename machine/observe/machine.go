package observe

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"waypoint/api/linkpb"
	"waypoint/internal/pace"
	"waypoint/internal/task"
)

// Faults are measured in looks instead of seconds, so that a pause of the whole machine does not count.
const (
	lookInterval = 2 * time.Second
	// stoppedLooks lets systemd start Docker again after a crash. It has longer when the machine boots.
	stoppedLooks   countdown = 3
	stoppedAtStart countdown = 30
	// stalledLooks is how often in a row a disk may have finished nothing while a write waits.
	stalledLooks = 4
)

// dockerFile is a file that each version of Docker has below its data directory.
const dockerFile = "network/files/local-kv.db"

// countdown is how many more times something may fail before that counts.
type countdown int

func (c *countdown) step()       { *c = max(*c-1, 0) }
func (c countdown) isOver() bool { return c == 0 }

// watchMachine looks at Docker and at the disks until ctx ends.
func (o *Observer) watchMachine(ctx context.Context) error {
	for task.Sleep(ctx, pace.UntilBeat(lookInterval)) == nil {
		dockerRuns := o.cfg.DockerRuns == nil || o.cfg.DockerRuns()

		o.mu.Lock()
		o.stopped.step()
		if dockerRuns {
			o.stopped = stoppedLooks
		}
		o.lookAtDisk(o.cfg.File)
		if o.engine.DataDir != "" {
			o.lookAtDisk(filepath.Join(o.engine.DataDir, dockerFile))
		}
		o.mu.Unlock()
	}
	return ctx.Err()
}

// lookAtDisk begins a look at the disk of a file, unless the last one still waits. The caller holds the mutex.
func (o *Observer) lookAtDisk(file string) {
	d := o.disks[file]
	if d == nil {
		d = &disk{}
		o.disks[file] = d
	}
	d.unfinishedLooks++
	if d.unfinishedLooks > 1 {
		return
	}

	// Nobody waits for the look, because nothing can interrupt a call to a disk that hangs.
	finish := func(r reading) {
		o.mu.Lock()
		defer o.mu.Unlock()
		d.note(r)
	}
	task.Start(func() { finish(readDisk(file)) }, func(error) { finish(reading{}) })
}

// disk is what the looks at one file system have shown.
type disk struct {
	last            reading
	idleLooks       int // how many in a row have found that requests wait, and that none has finished
	unfinishedLooks int // how many were due since the last one has finished
}

// reading is the result of a look. The counters are zero for a file system without a device of its own.
type reading struct {
	isReadOnly bool
	finished   uint64 // requests since the boot
	waiting    uint64
}

func (d *disk) note(now reading) {
	d.unfinishedLooks = 0
	d.idleLooks++
	if now.waiting == 0 || now.finished != d.last.finished {
		d.idleLooks = 0
	}
	d.last = now
}

func (d *disk) condition() linkpb.Observation_Disk {
	switch {
	case d.last.isReadOnly:
		return linkpb.Observation_DISK_READ_ONLY
	case d.idleLooks >= stalledLooks, d.unfinishedLooks > stalledLooks:
		return linkpb.Observation_DISK_STALLS
	}
	return linkpb.Observation_DISK_UNSPECIFIED
}

// readDisk does not return while the file system of a file is frozen.
func readDisk(file string) (r reading) {
	dir := filepath.Dir(file)

	// Linux asks for the right to write before it looks for the name. So this changes nothing, but waits or fails as a
	// write would: see do_rmdir in fs/namei.c.
	err := syscall.Rmdir(filepath.Join(dir, "waypoint-missing"))
	r.isReadOnly = errors.Is(err, syscall.EROFS)

	// After an error, newer versions of ext4 stay mounted for writing, but open no file for that.
	opened, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err == nil {
		opened.Close()
	}
	r.isReadOnly = r.isReadOnly || errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.EIO)

	var info unix.Stat_t
	if unix.Stat(dir, &info) == nil {
		device := uint64(info.Dev)
		counters, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device)))
		r.finished, r.waiting = parseCounters(string(counters))
	}
	return r
}

// parseCounters reads the file of https://docs.kernel.org/block/stat.html. Old kernels have fewer columns.
func parseCounters(line string) (finished, waiting uint64) {
	const reads, writes, inFlight, discards, flushes = 0, 4, 8, 11, 15
	var columns [flushes + 1]uint64
	for i, text := range strings.Fields(line) {
		if i < len(columns) {
			_, _ = fmt.Sscan(text, &columns[i]) // A column that is no number counts as 0.
		}
	}
	return columns[reads] + columns[writes] + columns[discards] + columns[flushes], columns[inFlight]
}
