// Package usage measures the CPU and memory of the instance that this process is the entrypoint of. It reads the
// instance's cgroup if the instance has one of its own, as in a container, and otherwise adds up the processes
// below this one. Without /proc, as on macOS, it reports nothing.
//
// It must not know where the figures go.
package usage

import (
	"context"
	"math"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/protocol"
)

const (
	startDelay  = time.Second     // the time until the first reading, so that the app starts first
	firstPeriod = 2 * time.Second // the time between the first two readings; short, so that figures come soon
)

// Run reports figures until ctx ends. It leaves out those that it cannot read. BelowInit says that the app's
// processes are below PID 1, and not below this process.
func Run(ctx context.Context, belowInit bool, report func(*entrypointpb.Usage)) {
	m := &meter{root: "/", belowInit: belowInit}
	timer := time.NewTimer(startDelay)
	defer timer.Stop()
	for period := firstPeriod; ; period = protocol.UsageInterval {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		if u := m.sample(time.Now()); u != nil {
			report(u)
		}
		timer.Reset(period)
	}
}

// reading is what the kernel says at one time.
type reading struct {
	cpu   time.Duration       // the total CPU time used so far
	usage *entrypointpb.Usage // lacks CpuMillicores; nil if nothing could be read
}

// meter turns readings into figures.
type meter struct {
	root      string // the root of the file system
	belowInit bool
	cgroup    cgroup // nil if the instance has no cgroup of its own
	processes processes

	last   reading
	lastAt time.Time
}

// sample returns the figures since the sample before, or nil if there are none.
func (m *meter) sample(now time.Time) *entrypointpb.Usage {
	before := m.last
	passed := now.Sub(m.lastAt)
	m.last = m.read()
	m.lastAt = now
	u := m.last.usage
	if u == nil || before.usage == nil || u.GetCgroup() != before.usage.GetCgroup() {
		return nil
	}
	// The total CPU time of processes falls when a process ends that nobody waits for.
	u.CpuMillicores = millicores(float64(max(m.last.cpu-before.cpu, 0)), float64(passed))
	return u
}

// findCgroup looks for the instance's own cgroup until it is found. It returns the instance's first process.
func (m *meter) findCgroup() (self process, ok bool) {
	name := "self" // not os.Getpid: /proc may be that of another PID namespace
	if m.belowInit {
		name = "1"
	}
	self, ok = m.processes.readOne(m.root, name)
	if ok && m.cgroup == nil && startsContainer(m.root, self) {
		m.cgroup = ownCgroup(m.root)
	}
	return self, ok
}

func (m *meter) read() reading {
	self, ok := m.findCgroup()
	if !ok {
		return reading{}
	}
	if m.cgroup != nil {
		return m.cgroup.read()
	}
	return m.processes.read(m.root, self)
}

// millicores returns the CPU time that is used in a period, in thousandths of that period.
func millicores(used, period float64) uint32 {
	if period <= 0 {
		return 0
	}
	return uint32(min(math.Round(1000*used/period), math.MaxUint32))
}
