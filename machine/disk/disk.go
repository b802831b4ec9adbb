// Package disk keeps the disk of a Docker engine from filling up. It prunes build caches, warns of the apps whose files
// grow, and at last pauses those apps or kills the builds. It deletes no image, no container and no file of an app.
//
// Containers are paused because a swarm replaces a task that has stopped, and keeps the stopped task's files. The
// package must not know the cluster, or volumes with copies.
//
// The package measures, and sets no quota. It does not see mounted directories of the machine, or deleted files that
// are still open. With millions of files, a fast writer can fill the disk before a measurement ends.
package disk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/moby/moby/client"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/machinepb"
	"waypoint/internal/amount"
	"waypoint/internal/diskspace"
	"waypoint/internal/logonce"
	"waypoint/internal/pace"
	"waypoint/internal/task"
	"waypoint/machine/docker"
	"waypoint/machine/incident"
)

const (
	// pollInterval is the time between two looks at the free space, which are cheap.
	pollInterval = 500 * time.Millisecond
	// A round reads all directories of apps. Unless the free space changes fast, the next round follows after
	// roundInterval, and after restFactor times the duration of the last one.
	roundInterval = 10 * time.Second
	restFactor    = 50
	callTimeout   = 10 * time.Minute
	// maxIncidents leaves room for other incidents in a report.
	maxIncidents = 16
)

// Config is what a Monitor needs.
type Config struct {
	Engine docker.Engine
	// Dirs returns where the engine has its files. They are empty while that is not known.
	Dirs func() docker.Dirs
	// IsForLayers selects the disk of the layers instead of that of the data. If both are one disk, such a monitor idles.
	IsForLayers bool
	// Measure is diskspace.Measure.
	Measure func(path string) (diskspace.Usage, error)
	// KillBuilds kills all builds for a reason, and reports whether there were any.
	KillBuilds func(reason string) bool
	// PausedFile keeps the list of paused containers across restarts.
	PausedFile string
	Incidents  *incident.Log
	Logger     hclog.Logger
}

// Monitor looks after one disk of an engine.
type Monitor struct {
	cfg     Config
	ledger  ledger
	paused  pauses
	current atomic.Pointer[[]*machinepb.Incident]
}

// New returns a monitor. It changes nothing yet.
func New(cfg Config) *Monitor {
	m := &Monitor{cfg: cfg, ledger: ledger{}, paused: pauses{file: cfg.PausedFile, logger: cfg.Logger}}
	m.paused.load()
	return m
}

// Incidents returns the apps that are paused, or will be. It may be called while Run runs.
func (m *Monitor) Incidents() []*machinepb.Incident {
	if list := m.current.Load(); list != nil {
		return *list
	}
	return nil
}

// Run watches the disk until ctx ends. Paused containers stay paused.
func (m *Monitor) Run(ctx context.Context) error { return task.Run(ctx, m.watchGrowth, m.watchCaches) }

// dir returns a directory on the monitor's disk, or "" if it has none.
func (m *Monitor) dir() string {
	dirs := m.cfg.Dirs()
	switch {
	case !m.cfg.IsForLayers:
		return dirs.Data
	case isSameFileSystem(dirs.Layers, dirs.Data):
		return ""
	}
	return dirs.Layers
}

// has reports whether a path is on the monitor's disk.
func (m *Monitor) has(path string) bool { return isSameFileSystem(path, m.dir()) }

// poll calls fn with the usage of the disk until ctx ends, and logs each cause of failure once.
func (m *Monitor) poll(ctx context.Context, failure string, fn func(diskspace.Usage) error) error {
	var causes logonce.Filter
	for task.Sleep(ctx, pace.UntilBeat(pollInterval)) == nil {
		dir := m.dir()
		if dir == "" {
			continue
		}
		usage, err := m.cfg.Measure(dir)
		if err == nil {
			err = fn(usage)
		}
		isExpected := err == nil || ctx.Err() != nil || errors.Is(err, docker.ErrStopped)
		if !isExpected && causes.First(err.Error()) {
			m.cfg.Logger.Warn(failure, "error", err)
		}
	}
	return ctx.Err()
}

func (m *Monitor) watchGrowth(ctx context.Context) error {
	var trend diskspace.Trend
	var dueAt time.Time
	var lastFree uint64
	return m.poll(ctx, "failed to check the files of containers", func(usage diskspace.Usage) error {
		now := time.Now()
		trend.Add(now, usage.Used)
		_, isFilling := trend.TimeLeft(usage.Free)
		if usage.Free > measureBelow(usage) && !isFilling && len(m.paused.ids) == 0 {
			clear(m.ledger)
			m.current.Store(nil)
			return nil
		}
		change := max(usage.Free, lastFree) - min(usage.Free, lastFree)
		if now.Before(dueAt) && change < allowance(usage)/4 {
			return nil
		}
		err := m.round(ctx, now)
		lastFree = usage.Free
		dueAt = now.Add(max(roundInterval, restFactor*time.Since(now)))
		return err
	})
}

// round measures the files of all apps, and acts on their growth.
func (m *Monitor) round(ctx context.Context, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	engine, err := m.cfg.Engine.Connect()
	if err != nil {
		return err
	}
	defer engine.Close()
	sources, err := m.measure(ctx, engine)
	if err != nil {
		return err
	}
	usage, err := m.cfg.Measure(m.dir())
	if err != nil {
		return err
	}
	m.paused.forgetEnded(sources)
	if usage.Free >= resumeFrom(usage) {
		err = m.paused.resume(ctx, engine)
	}
	for _, key := range m.ledger.update(now, usage, sources) {
		if key == otherFiles {
			m.killBuilds(now, usage)
		} else {
			err = errors.Join(err, m.paused.pause(ctx, engine, key, sources[key]))
		}
	}
	m.publish(ctx, engine, now, usage, sources)
	return err
}

func (m *Monitor) killBuilds(now time.Time, usage diskspace.Usage) {
	reason := fmt.Sprintf("only %s were left on the disk of %s: make room on that machine, or let the build write less",
		amount.Bytes(usage.Free), usage.Path)
	if m.cfg.KillBuilds(reason) {
		m.cfg.Incidents.Record(now, &machinepb.Incident{
			Resource: machinepb.Incident_RESOURCE_DISK,
			Action:   machinepb.Incident_ACTION_KILLED,
			Build:    true,
		})
	}
}

// publish sets the result of Incidents. Paused apps come first.
func (m *Monitor) publish(
	ctx context.Context, engine *client.Client, now time.Time, usage diskspace.Usage, sources map[string]*source,
) {
	var paused, growing []*machinepb.Incident
	for _, key := range slices.Sorted(maps.Keys(sources)) {
		s := sources[key]
		i := &machinepb.Incident{
			At:       timestamppb.New(now),
			Resource: machinepb.Incident_RESOURCE_DISK,
			App:      s.app,
			Database: s.isDatabase,
			Used:     uint64(s.size),
			Count:    1,
			Growth:   &machinepb.Growth{Volume: s.volume, Path: s.dir, ResumeFreeBytes: resumeFrom(usage)},
		}
		left, isGrowing := m.ledger.timeLeft(key, usage)
		switch ids := m.paused.ids[key]; {
		case len(ids) > 0:
			i.Action = machinepb.Incident_ACTION_PAUSED
			i.Growth.Path = cmp.Or(s.dir, rootOf(ctx, engine, ids[0]))
			paused = append(paused, i)
		case isGrowing && len(s.running) > 0:
			i.Action = machinepb.Incident_ACTION_WARNED
			i.Growth.PauseAt = timestamppb.New(now.Add(left))
			growing = append(growing, i)
		}
	}
	all := slices.Concat(paused, growing)
	all = all[:min(len(all), maxIncidents)]
	m.current.Store(&all)
}
