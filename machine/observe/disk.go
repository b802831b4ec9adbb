package observe

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"waypoint/api/linkpb"
	"waypoint/internal/task"
)

const (
	// stalledLooks is how often in a row a disk may have finished nothing while a request waits.
	stalledLooks = 3
	// A write may wait for its file system for frozenLooks while the disk finishes no write, and for slowLooks otherwise.
	frozenLooks = 2
	slowLooks   = 4
)

// dockerFile is a file that each version of Docker has below its data directory.
const dockerFile = "network/files/local-kv.db"

// lookAtDisk reads the counters of a file's disk, and tries the file unless the last try still waits. The caller holds
// the mutex.
func (o *Observer) lookAtDisk(file string) {
	d := o.disks[file]
	if d == nil {
		d = &disk{}
		o.disks[file] = d
	}

	text, _ := os.ReadFile(d.last.counterFile) // The kernel answers without the disk.
	d.count(parseCounters(string(text)))
	if d.unfinishedLooks > 1 {
		return
	}

	// Nobody waits for the try, because nothing can interrupt a call to a disk that hangs.
	finish := func(r reading) {
		o.mu.Lock()
		defer o.mu.Unlock()
		d.last, d.unfinishedLooks = r, 0
	}
	task.Start(func() { finish(readDisk(file)) }, func(error) { finish(reading{}) })
}

// disk is what the looks at one file system have shown.
type disk struct {
	last            reading
	counters        counters
	idleLooks       int // how many in a row have found that requests wait, and that none has finished
	writelessLooks  int // how many in a row have found that no write has finished
	unfinishedLooks int // how many were due since the last try has finished
}

// reading is the result of a try.
type reading struct {
	isReadOnly  bool
	counterFile string // missing for a file system without a device of its own
}

// counters has the requests that a disk has finished since the boot, and those that wait for it.
type counters struct{ finished, writes, waiting uint64 }

func (d *disk) count(now counters) {
	d.unfinishedLooks++
	d.idleLooks++
	if now.waiting == 0 || now.finished != d.counters.finished {
		d.idleLooks = 0
	}

	// A disk without counters may be busy.
	d.writelessLooks++
	if now.writes != d.counters.writes || now == (counters{}) {
		d.writelessLooks = 0
	}
	d.counters = now
}

func (d *disk) condition() linkpb.Observation_Disk {
	isFrozen := d.unfinishedLooks > frozenLooks && d.writelessLooks >= frozenLooks
	switch {
	case d.last.isReadOnly:
		return linkpb.Observation_DISK_READ_ONLY
	case d.idleLooks >= stalledLooks, isFrozen, d.unfinishedLooks > slowLooks:
		return linkpb.Observation_DISK_STALLS
	}
	return linkpb.Observation_DISK_UNSPECIFIED
}

func (d *disk) isInDoubt() bool { return d.idleLooks > 0 || d.unfinishedLooks > 1 }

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
		r.counterFile = fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device))
	}
	return r
}

// parseCounters reads the file of https://docs.kernel.org/block/stat.html. Old kernels have fewer columns.
func parseCounters(line string) counters {
	const reads, writes, inFlight, discards, flushes = 0, 4, 8, 11, 15
	var columns [flushes + 1]uint64
	for i, text := range strings.Fields(line) {
		if i < len(columns) {
			_, _ = fmt.Sscan(text, &columns[i]) // A column that is no number counts as 0.
		}
	}
	finished := columns[reads] + columns[writes] + columns[discards] + columns[flushes]
	return counters{finished: finished, writes: columns[writes], waiting: columns[inFlight]}
}
