// Package pressure kills the container or build that exhausts a machine's memory, before the machine thrashes. The
// kernel acts only when it has dropped the last cached page of every program, which can take minutes. systemd-oomd and
// earlyoom act earlier, but cannot tell a leak from a large neighbor. The package also limits the processes of each
// container, and records who has used too much memory, processes or CPU.
//
// It must not know the cluster, or how containers get into their slice.
//
// With a margin of 4% of the memory, between 64 and 512 MiB, the monitor kills in these cases:
//
//   - A container is growing, and less than the margin is left below the limit, or less than half of it on the
//     machine. Free swap counts as left.
//   - Programs have waited for memory for half of the last three seconds, and less than three margins are left.
//
// It picks the container that has grown most in the last minute. Older growth counts a quarter, and size a sixteenth.
// Among similar containers, the class decides. A program outside of containers is left to the kernel.
package pressure

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/machinepb"
	"waypoint/internal/pace"
	"waypoint/internal/rank"
	"waypoint/internal/task"
	"waypoint/machine/cgroup"
	"waypoint/machine/docker"
	"waypoint/machine/incident"
)

const (
	// The monitor looks again before a leak of fastestLeak bytes per second can use up the memory that is left.
	fastestLeak = 500 << 20
	minInterval = 100 * time.Millisecond
	maxInterval = 2 * time.Second
	// killTimeout is how long the monitor waits for a victim's memory before it chooses another victim.
	killTimeout = 5 * time.Second
)

// Config says what a Monitor looks after. It touches nothing but the engine's containers and the groups of Builds.
type Config struct {
	Engine docker.Engine
	// Builds has patterns for the control groups of builds that are not containers.
	Builds []string
	// BuildKills counts the processes of builds that the kernel has killed. The engine has no events for those.
	BuildKills func() uint64
	// Proc is the directory with the kernel's figures for the machine, usually /proc.
	Proc string
	// Limit returns the bytes that all containers and builds may use together. While it returns 0, they have no default
	// limit of processes either, and one is killed only if the whole machine runs out of memory.
	Limit     func() uint64
	Incidents *incident.Log
	Logger    hclog.Logger
}

// Usage is the memory of a machine's containers without builds, in bytes.
type Usage struct{ Total, Largest uint64 }

// Monitor watches one machine.
type Monitor struct {
	cfg        Config
	containers atomic.Pointer[[]container] // nil until the engine has answered
	usage      atomic.Pointer[Usage]

	// Only the goroutine of watch uses the following fields.
	workloads map[cgroup.Group]*workload
	rest      history // the memory of all that is not a workload
	stall     stall
	cpu       cpuWindow
}

// workload is a container or a step of a build, with what was measured.
type workload struct {
	container
	resident  uint64
	memory    history // includes swap
	tasks     cgroup.Tasks
	cpuTime   time.Duration // at the start of the cpuWindow
	killedAt  time.Time
	refusedAt time.Time // when a hit of its limit of processes was last recorded
}

// New returns a monitor.
func New(cfg Config) *Monitor { return &Monitor{cfg: cfg} }

// Usage returns the latest measurement, or nil if there is none yet. It may be called while Run runs.
func (m *Monitor) Usage() *Usage { return m.usage.Load() }

// Run watches the machine until ctx ends. Measuring and killing never wait for the engine, which is slow under pressure.
func (m *Monitor) Run(ctx context.Context) error { return task.Run(ctx, m.followEngine, m.watch) }

func (m *Monitor) watch(ctx context.Context) error {
	buildKills := m.cfg.BuildKills()
	for {
		if kills := m.cfg.BuildKills(); kills > buildKills {
			buildKills = kills
			m.cfg.Incidents.Record(time.Now(), container{class: rank.Build}.oomKill())
		}
		interval := maxInterval
		if containers := m.containers.Load(); containers != nil {
			now := time.Now()
			limit := m.cfg.Limit()
			m.measure(now, *containers)
			headroom := m.checkMemory(now, limit)
			m.checkTasks(now, limit > 0)
			m.checkCPU(now)
			interval = time.Duration(float64(headroom) / fastestLeak * float64(time.Second))
		}
		if err := task.Sleep(ctx, max(min(interval, pace.UntilBeat(maxInterval)), minInterval)); err != nil {
			return err
		}
	}
}

// measure updates the set of workloads, and their memory.
func (m *Monitor) measure(now time.Time, containers []container) {
	var all []container
	for _, pattern := range m.cfg.Builds {
		for _, group := range cgroup.Glob(pattern) {
			all = append(all, container{group: group, class: rank.Build})
		}
	}
	workloads := map[cgroup.Group]*workload{}
	var usage Usage
	for _, c := range append(all, containers...) {
		w := m.workloads[c.group]
		if w == nil || w.pid != c.pid {
			w = m.newWorkload(now, c)
		}
		resident, swapped := c.group.Memory()
		w.resident = resident
		w.memory.add(now, resident+swapped)
		workloads[c.group] = w
		if c.class != rank.Build {
			usage.Total += resident
			usage.Largest = max(usage.Largest, resident)
		}
	}
	m.workloads = workloads
	m.usage.Store(&usage)
}

// newWorkload holds nothing against a container that it did before the monitor's first look at the machine.
func (m *Monitor) newWorkload(now time.Time, c container) *workload {
	w := &workload{container: c, cpuTime: c.group.CPUTime()}
	if m.workloads == nil {
		w.tasks = c.group.Tasks()
	} else {
		w.memory.add(now, 0)
	}
	return w
}

// kill ends a workload, and records why.
func (m *Monitor) kill(now time.Time, w *workload, resource machinepb.Incident_Resource, used uint64) {
	w.killedAt = now
	if err := w.group.Kill(); err != nil {
		m.cfg.Logger.Error("failed to kill a container that exhausts the machine", "cgroup", w.group, "error", err)
		return
	}
	m.cfg.Incidents.Record(now, w.incident(resource, machinepb.Incident_ACTION_KILLED, used))
}
