package pressure

import (
	"runtime"
	"strings"
	"time"

	"waypoint/api/machinepb"
	"waypoint/internal/rank"
)

// cpuWindow is the minute over which the use of the CPUs is being measured.
type cpuWindow struct {
	start time.Time
	idle  time.Duration // of all cores together, from the boot to the start
}

// checkCPU records a container that has had over a third of the cores for a minute in which they were hardly idle.
// The kernel's weights already give the others their share. Builds are meant to use what is left.
func (m *Monitor) checkCPU(now time.Time) {
	before := m.cpu
	elapsed := now.Sub(before.start)
	if elapsed < time.Minute {
		return
	}
	_, seconds, _ := strings.Cut(strings.TrimSpace(m.readProc("uptime")), " ")
	idle, err := time.ParseDuration(seconds + "s")
	if err != nil {
		return
	}
	m.cpu = cpuWindow{start: now, idle: idle}
	if before.start.IsZero() {
		return
	}
	capacity := elapsed * time.Duration(runtime.NumCPU())
	isSaturated := idle-before.idle < capacity/20
	for _, w := range m.workloads {
		used := w.group.CPUTime() - w.cpuTime
		w.cpuTime += used
		if isSaturated && used > capacity/3 && w.class != rank.Build {
			millicores := uint64(1000 * used / elapsed)
			incident := w.incident(machinepb.Incident_RESOURCE_CPU, machinepb.Incident_ACTION_LIMITED, millicores)
			m.cfg.Incidents.Record(now, incident)
		}
	}
}
