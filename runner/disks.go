package runner

import (
	"waypoint/api/runnerpb"
	"waypoint/internal/diskspace"
	"waypoint/internal/shorten"
	"waypoint/internal/statedir"
	"waypoint/internal/task"
)

// reportDisks tells the node how full the file systems are that images, volumes and builds usually fill. It measures in
// the background, because a file system that hangs must not keep the stream from renewing leases.
func (s *attachment) reportDisks() {
	if !s.runner.measuringDisks.CompareAndSwap(false, true) {
		return
	}
	measure := func() {
		defer s.runner.measuringDisks.Store(false)
		own, _ := statedir.Path("") // After an error the path is empty, and is left out.
		disks := &runnerpb.Disks{Ephemeral: s.runner.ephemeral.Latest()}
		for _, usage := range diskspace.Of("/", "/var/lib/docker", "/var/lib/containerd", own) {
			disk := &runnerpb.Disk{Path: shorten.Prefix(usage.Path, maxDiskPath), Used: usage.Used, Free: usage.Free}
			disks.Disks = append(disks.Disks, disk)
		}
		_ = s.stream.Send(&runnerpb.Up{Kind: &runnerpb.Up_Disks{Disks: disks}}) // The node asks again later.
	}
	onPanic := func(err error) { s.runner.config.Logger.Error("cannot measure the disks", "error", err) }
	task.Start(measure, onPanic)
}

// maxDiskPath is the limit of runnerpb.Disk.Path.
const maxDiskPath = 256
