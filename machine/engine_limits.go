package machine

import (
	"context"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"waypoint/api/machinepb"
	"waypoint/internal/buildstep"
	"waypoint/internal/diskspace"
	"waypoint/internal/slice"
	"waypoint/internal/task"
	"waypoint/machine/builds"
	"waypoint/machine/cgroup"
	"waypoint/machine/disk"
	"waypoint/machine/docker"
	"waypoint/machine/incident"
	"waypoint/machine/limits"
)

// engineLimits assembles the parts that limit the builds and the files of the machine's engine.
type engineLimits struct {
	builds              *builds.Limiter
	dataDisk, layerDisk *disk.Monitor
	dirs                atomic.Value // docker.Dirs, once the engine has answered
}

func newEngineLimits(cfg Config, incidents *incident.Log) *engineLimits {
	e := &engineLimits{}
	dirs := func() docker.Dirs {
		known, _ := e.dirs.Load().(docker.Dirs)
		return known
	}
	e.builds = &builds.Limiter{
		Cgroups:     cgroup.Mount,
		ReasonFile:  buildstep.ReasonFile,
		DataDir:     func() string { return dirs().Data },
		SpareMemory: spareMemory,
		Logger:      cfg.Logger,
	}
	config := disk.Config{
		Dirs:       dirs,
		Measure:    diskspace.Measure,
		KillBuilds: e.builds.KillAll,
		PausedFile: filepath.Join(cfg.Dir, "paused.json"),
		Incidents:  incidents,
		Logger:     cfg.Logger,
	}
	e.dataDisk = disk.New(config)
	config.IsForLayers = true
	config.PausedFile = filepath.Join(cfg.Dir, "paused-for-layers.json")
	e.layerDisk = disk.New(config)
	return e
}

func (e *engineLimits) run(ctx context.Context) error {
	if !limits.IsOwnMachine() {
		return nil
	}
	return task.Run(ctx, e.builds.Run, e.dataDisk.Run, e.layerDisk.Run)
}

// spareMemory returns the bytes that builds may still take. The services already use most of their reserve.
func spareMemory() int64 {
	info := readText("/proc/meminfo")
	total := cgroup.Number(info, "MemTotal:") << 10
	available := cgroup.Number(info, "MemAvailable:") << 10
	return int64(available) - int64(slice.Reserve(total)/4)
}

// reportedIncidents returns the past incidents and those that last, as far as they fit into a report.
func (s *Service) reportedIncidents() []*machinepb.Incident {
	all := slices.Concat(s.incidents.Recent(time.Now()), s.engine.dataDisk.Incidents(), s.engine.layerDisk.Incidents())
	return all[max(len(all)-incident.MaxReported, 0):]
}
