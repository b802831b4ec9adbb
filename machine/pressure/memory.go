package pressure

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"waypoint/api/machinepb"
	"waypoint/machine/cgroup"
)

// A machine thrashes if tasks have waited for memory for half of each second, for thrashTime.
const thrashTime = 3 * time.Second

// Margin returns how many bytes below their common limit containers stop growing, on a machine with total bytes. The
// margin holds the cached files that they run from.
func Margin(total uint64) uint64 { return min(max(total/25, 64<<20), 512<<20) }

// supply describes the memory of a machine in bytes.
type supply struct {
	total, available, freeSwap uint64
	// used and limit are for all workloads together. The limit is 0 if there is none.
	used, limit uint64
	// growth is the largest recent growth of one workload.
	growth      uint64
	isThrashing bool
}

// headroom returns how much more the workloads can get without swap.
func (s supply) headroom() uint64 {
	if s.limit == 0 {
		return s.available
	}
	return min(s.available, excess(s.limit, s.used))
}

// isShort reports whether something must be killed. A machine that is full but steady is left alone.
func (s supply) isShort() bool {
	margin := Margin(s.total)
	if s.isThrashing && s.headroom() < 3*margin {
		return true
	}
	isAtLimit := s.limit > 0 && excess(s.limit, s.used)+s.freeSwap < margin
	isMachineFull := s.available+s.freeSwap < margin/2
	return (isAtLimit || isMachineFull) && s.growth >= margin/2
}

// checkMemory kills at most one workload, and returns the headroom.
func (m *Monitor) checkMemory(now time.Time, limit uint64) uint64 {
	info := m.readProc("meminfo")
	s := supply{
		total:       cgroup.Number(info, "MemTotal:") << 10,
		available:   cgroup.Number(info, "MemAvailable:") << 10,
		freeSwap:    cgroup.Number(info, "SwapFree:") << 10,
		limit:       limit,
		isThrashing: m.stall.note(now, m.readProc("pressure/memory")) >= thrashTime,
	}
	if s.total == 0 {
		return fastestLeak // Nothing is known.
	}
	var candidates []candidate
	isFreeing := false
	for _, w := range m.workloads {
		s.used += w.resident
		if w.tasks.Count == 0 && w.group.Tasks().Count == 0 {
			continue
		}
		isFreeing = isFreeing || now.Sub(w.killedAt) < killTimeout
		if now.Sub(w.killedAt) < 2*killTimeout {
			continue // It may hang in the kernel.
		}
		c := w.candidate(s.isThrashing)
		s.growth = max(s.growth, c.growth)
		candidates = append(candidates, c)
	}
	m.rest.add(now, excess(s.total, s.available+s.used))
	if isFreeing || !s.isShort() {
		return s.headroom()
	}
	// No container pays for a program outside of containers that takes the machine's memory.
	var rest candidate
	if s.headroom() == s.available {
		rest = m.rest.candidate()
	}
	if victim, found := chooseVictim(candidates, rest); found {
		m.kill(now, victim.workload, machinepb.Incident_RESOURCE_MEMORY, victim.size)
		m.stall = stall{}
	}
	return s.headroom()
}

func (w *workload) candidate(isThrashing bool) candidate {
	c := w.memory.candidate()
	c.workload = w
	c.class = w.class
	// A container at its own limit thrashes without growing.
	if isThrashing && w.memoryLimit > 0 && w.resident > w.memoryLimit/10*9 {
		c.growth = c.size
	}
	return c
}

// Exhaustion tells whether a machine as a whole has run out of memory. Its zero value is ready for one goroutine.
type Exhaustion struct{ stall stall }

// IsExhausted takes the texts of /proc/meminfo and /proc/pressure/memory. A machine that is full but steady is not
// exhausted, nor one on which a container thrashes at its own limit.
func (e *Exhaustion) IsExhausted(now time.Time, info, pressure string) bool {
	isThrashing := e.stall.note(now, pressure) > 0
	total, available := cgroup.Number(info, "MemTotal:")<<10, cgroup.Number(info, "MemAvailable:")<<10
	return isThrashing && total > 0 && available < Margin(total)
}

// stall follows the kernel's pressure stall information, which Documentation/accounting/psi.rst describes.
type stall struct {
	at     time.Time
	waited time.Duration // since the boot
	lasted time.Duration
}

// note takes the text of a pressure file, and returns for how long some task has been waiting for half of the time.
func (s *stall) note(now time.Time, text string) time.Duration {
	elapsed := now.Sub(s.at)
	if elapsed < time.Second {
		return s.lasted
	}
	_, total, _ := strings.Cut(text, "total=")
	waited := time.Duration(cgroup.Number(total, "")) * time.Microsecond
	if !s.at.IsZero() && waited-s.waited >= elapsed/2 {
		s.lasted += elapsed
	} else {
		s.lasted = 0
	}
	s.at = now
	s.waited = waited
	return s.lasted
}

// readProc returns nothing if the kernel lacks the file.
func (m *Monitor) readProc(name string) string {
	text, _ := os.ReadFile(filepath.Join(m.cfg.Proc, name))
	return string(text)
}

// excess returns by how much a exceeds b, or 0.
func excess(a, b uint64) uint64 { return a - min(a, b) }
