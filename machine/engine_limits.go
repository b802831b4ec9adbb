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
	"waypoint/machine/incident"
	"waypoint/machine/limits"
)

// engineLimits assembles the parts that limit the builds and the files of the machine's engine.
type engineLimits struct {
	builds  *builds.Limiter
	disk    *disk.Monitor
	dataDir atomic.Value // a string, once the engine has answered
}

func newEngineLimits(cfg Config, incidents *incident.Log) *engineLimits {
	e := &engineLimits{}
	dataDir := func() string {
		dir, _ := e.dataDir.Load().(string)
		return dir
	}
	e.builds = &builds.Limiter{
		Cgroups:     cgroup.Mount,
		ReasonFile:  buildstep.ReasonFile,
		DataDir:     dataDir,
		SpareMemory: spareMemory,
		Logger:      cfg.Logger,
	}
	e.disk = disk.New(disk.Config{
		DataDir:    dataDir,
		Measure:    diskspace.Measure,
		KillBuilds: e.builds.KillAll,
		PausedFile: filepath.Join(cfg.Dir, "paused.json"),
		Incidents:  incidents,
		Logger:     cfg.Logger,
	})
	return e
}

func (e *engineLimits) run(ctx context.Context) error {
	if !limits.IsOwnMachine() {
		return nil
	}
	return task.Run(ctx, e.builds.Run, e.disk.Run)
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
	all := slices.Concat(s.incidents.Recent(time.Now()), s.engine.disk.Incidents())
	return all[max(len(all)-incident.MaxReported, 0):]
}
