package runner

import (
	"waypoint/api/runnerpb"
	"waypoint/internal/diskspace"
	"waypoint/internal/shorten"
	"waypoint/internal/statedir"
	"waypoint/internal/task"
)

// reportDisks says how full the file systems are that images, volumes and builds usually fill. One that hangs
// must not keep the stream from renewing leases.
func (s *attachment) reportDisks() {
	if !s.runner.measuring.CompareAndSwap(false, true) {
		return
	}
	task.Start(func() {
		defer s.runner.measuring.Store(false)
		own, _ := statedir.Path("") // otherwise it is left out
		disks := &runnerpb.Disks{}
		for _, u := range diskspace.Of("/", "/var/lib/docker", own) {
			disks.Disks = append(disks.Disks, &runnerpb.Disk{Path: shorten.Prefix(u.Path, maxDiskPath), Used: u.Used, Free: u.Free})
		}
		_ = s.stream.Send(&runnerpb.Up{Kind: &runnerpb.Up_Disks{Disks: disks}}) // the node asks again
	}, func(err error) { s.runner.config.Logger.Error("cannot measure the disks", "error", err) })
}

// maxDiskPath is the limit of runnerpb.Disk.Path.
const maxDiskPath = 256
