package usage

import (
	"fmt"
	"sync"
)

// KillPrefix begins each message of Kills. Runners look for it in the last lines of an instance that has failed.
const KillPrefix = "out of memory: the kernel has killed a process, because "

// Kills tells when the kernel has killed a process of the instance for lack of memory. The exit code does not show
// that, and a swarm does not report it. It is safe for concurrent use.
type Kills struct {
	cgroup cgroup // nil if the instance has no cgroup of its own
	log    func(message string)

	mu   sync.Mutex
	told uint64
}

// WatchKills must be called before the app starts. For belowInit, see Run.
func WatchKills(belowInit bool, log func(message string)) *Kills {
	return watchKills(&meter{root: "/", belowInit: belowInit}, log)
}

func watchKills(m *meter, log func(message string)) *Kills {
	k := &Kills{log: log}
	if _, ok := m.findCgroup(); ok && m.cgroup != nil {
		k.cgroup = m.cgroup
		k.told = k.cgroup.readKills().count
	}
	return k
}

// Check logs one message if there has been a kill since the last call.
func (k *Kills) Check() {
	if k.cgroup == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	kills := k.cgroup.readKills()
	if kills.count <= k.told {
		return
	}
	k.told = kills.count
	if kills.limit == 0 || !kills.reachedLimit {
		k.log(KillPrefix + "the machine had no memory left")
		return
	}
	k.log(fmt.Sprintf("%sthe container reached its memory limit of %d MiB", KillPrefix, kills.limit>>20))
}

// oomKills is what a cgroup says about the kills in it.
type oomKills struct {
	count        uint64
	limit        uint64 // bytes of memory, or 0
	reachedLimit bool
}

func (c cgroupV1) readKills() oomKills {
	count, _ := keyed(readFile(c.memory, "memory.oom_control"), "oom_kill")
	peak, _ := number(readFile(c.memory, "memory.max_usage_in_bytes"))
	bytes := limit(readFile(c.memory, "memory.limit_in_bytes"))
	return oomKills{count: count, limit: bytes, reachedLimit: peak >= bytes/10*9}
}

func (c cgroupV2) readKills() oomKills {
	events := readFile(string(c), "memory.events")
	count, _ := keyed(events, "oom_kill")
	atLimit, _ := keyed(events, "oom")
	return oomKills{count: count, limit: limit(readFile(string(c), "memory.max")), reachedLimit: atLimit > 0}
}
