package pressure

import (
	"time"

	"waypoint/api/machinepb"
	"waypoint/machine/cgroup"
)

// taskPercent is the share of a machine's processes and threads that a container without a limit may have. It is also
// systemd's default for a unit, so most containers have it from their start.
const taskPercent = 15

// checkTasks records the workloads that have hit a limit of processes. With enforce, it gives a limit to those that
// have none.
func (m *Monitor) checkTasks(now time.Time, enforce bool) {
	const processes = machinepb.Incident_RESOURCE_PROCESSES
	maxPID := cgroup.Number(m.readProc("sys/kernel/pid_max"), "")
	maxThreads := cgroup.Number(m.readProc("sys/kernel/threads-max"), "")
	limit := min(maxPID, maxThreads) * taskPercent / 100
	for _, w := range m.workloads {
		tasks := w.group.Tasks()
		if tasks.Refused > w.tasks.Refused && now.Sub(w.refusedAt) >= time.Minute {
			w.refusedAt = now
			incident := w.incident(processes, machinepb.Incident_ACTION_LIMITED, tasks.Count)
			incident.Limit = tasks.Limit
			m.cfg.Incidents.Record(now, incident)
		}
		w.tasks = tasks
		switch {
		case !enforce || limit == 0 || tasks.Limit > 0:
		case tasks.Count > limit:
			// The flood was faster than the monitor, or the kernel cannot limit it.
			if now.Sub(w.killedAt) >= killTimeout {
				m.kill(now, w, processes, tasks.Count)
			}
		case tasks.CanLimit:
			if err := w.group.LimitTasks(limit); err != nil {
				m.cfg.Logger.Debug("failed to limit the processes of a container", "cgroup", w.group, "error", err)
			}
		}
	}
}
