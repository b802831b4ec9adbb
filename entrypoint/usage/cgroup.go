package usage

import (
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"waypoint/api/entrypointpb"
)

// cgroup is a control group. The kernel describes the files in Documentation/admin-guide: cgroup-v2.rst and cgroup-v1.
type cgroup interface {
	read() reading
	readKills() oomKills
}

// startsContainer reports whether this process is the main process of a container: either PID 1, or the child of the
// init that "docker run --init" adds. The parent's name is checked because a runner with the platform "local" can be
// PID 1 too.
func startsContainer(root string, self process) bool {
	if self.parent != 1 {
		return self.pid == 1
	}
	name := strings.TrimSpace(readFile(root, "proc/1/comm"))
	return slices.Contains([]string{"docker-init", "podman-init", "catatonit", "tini", "dumb-init"}, name)
}

// ownCgroup returns the cgroup of the container that this process has started. It returns nil if the cgroup is
// shared with processes outside of the container, or cannot be read.
func ownCgroup(root string) cgroup {
	h := hierarchies{root, readFile(root, "proc/self/cgroup"), readFile(root, "proc/self/mountinfo")}
	var group cgroup
	v1 := cgroupV1{memory: h.ownV1("memory"), cpuacct: h.ownV1("cpuacct"), cpu: h.ownV1("cpu")}
	if v1.memory != "" && v1.cpuacct != "" {
		group = v1
	} else if dir := h.ownV2(); dir != "" {
		group = cgroupV2(dir)
	}
	// A cgroup reports no usage if it lacks the memory controller, or if it is the root cgroup of version 2.
	if group == nil || group.read().usage == nil {
		return nil
	}
	return group
}

// hierarchies says where the cgroups of this process are.
type hierarchies struct {
	root            string
	cgroups, mounts string // see cgroups(7) and proc_pid_mountinfo(5)
}

// ownV1 returns the directory of the container's own cgroup for a controller, or "". Version 1 does not list the
// processes of other PID namespaces, so ownV1 cannot see whether the cgroup is shared. It assumes that the cgroup is
// the container's own if the engine has made the cgroup the top of a mount.
func (h hierarchies) ownV1(controller string) string {
	dir, top := h.find("cgroup", controller)
	if !top {
		return ""
	}
	if _, err := os.Stat(path.Join(dir, "release_agent")); err == nil { // Only the machine's root cgroup has this file.
		return ""
	}
	return dir
}

// ownV2 returns the directory of the container's own cgroup, or "". Version 2 lists the processes of other PID
// namespaces as PID 0, so a 0 shows that the cgroup is shared with processes outside of the container.
func (h hierarchies) ownV2() string {
	dir, _ := h.find("cgroup2", "")
	if pids := strings.Fields(readFile(dir, "cgroup.procs")); len(pids) == 0 || slices.Contains(pids, "0") {
		return ""
	}
	return dir
}

// find returns the directory of this process's cgroup, or "", and whether that directory is the top of a mount. In
// a cgroup namespace, both the cgroup's path and the roots of mounts are relative to the root of the namespace.
func (h hierarchies) find(fsType, controller string) (dir string, top bool) {
	has := func(list string) bool { return slices.Contains(strings.Split(list, ","), controller) }
	own := ""
	for line := range strings.Lines(h.cgroups) { // ID:CONTROLLERS:PATH
		if parts := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3); len(parts) == 3 && has(parts[1]) {
			own = parts[2]
		}
	}
	if own == "" || strings.HasPrefix(own+"/", "/../") {
		return "", false
	}
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\134`, `\`).Replace
	for line := range strings.Lines(h.mounts) { // ID PARENT DEVICE ROOT POINT ... - TYPE SOURCE OPTIONS
		before, after, _ := strings.Cut(line, " - ")
		mount := strings.Fields(before)
		system := strings.Fields(after)
		if len(mount) < 5 || len(system) < 2 || system[0] != fsType {
			continue
		}
		if options := system[len(system)-1]; controller != "" && !has(options) {
			continue
		}
		if below, ok := strings.CutPrefix(own+"/", strings.TrimSuffix(unescape(mount[3]), "/")+"/"); ok {
			// The loop goes on, because a later mount hides an earlier one.
			dir = path.Join(h.root, unescape(mount[4]), below)
			top = below == "" || below == "/"
		}
	}
	return dir, top
}

// cgroupV1 has the directories of the controllers. The directory of the controller cpu may be "".
type cgroupV1 struct{ memory, cpuacct, cpu string }

func (c cgroupV1) read() reading {
	nanoseconds, cpuOK := number(readFile(c.cpuacct, "cpuacct.usage"))
	memory, memoryOK := workingSet(c.memory, "memory.usage_in_bytes", "total_inactive_file")
	if !cpuOK || !memoryOK {
		return reading{}
	}
	return reading{time.Duration(nanoseconds), &entrypointpb.Usage{
		Cgroup:             true,
		MemoryBytes:        memory,
		MemoryLimitBytes:   limit(readFile(c.memory, "memory.limit_in_bytes")),
		CpuLimitMillicores: cpuLimit(readFile(c.cpu, "cpu.cfs_quota_us"), readFile(c.cpu, "cpu.cfs_period_us")),
	}}
}

// cgroupV2 is the directory of a cgroup of version 2.
type cgroupV2 string

func (c cgroupV2) read() reading {
	dir := string(c)
	microseconds, cpuOK := keyed(readFile(dir, "cpu.stat"), "usage_usec")
	memory, memoryOK := workingSet(dir, "memory.current", "inactive_file")
	if !cpuOK || !memoryOK {
		return reading{}
	}
	quota, period, _ := strings.Cut(readFile(dir, "cpu.max"), " ")
	return reading{time.Duration(microseconds) * time.Microsecond, &entrypointpb.Usage{
		Cgroup:             true,
		MemoryBytes:        memory,
		MemoryLimitBytes:   limit(readFile(dir, "memory.max")),
		CpuLimitMillicores: cpuLimit(quota, period),
	}}
}

// workingSet returns memory as "docker stats" counts it: without the file cache that the kernel frees first.
func workingSet(dir, usageFile, inactiveKey string) (uint64, bool) {
	used, ok := number(readFile(dir, usageFile))
	if inactive, _ := keyed(readFile(dir, "memory.stat"), inactiveKey); inactive < used {
		used -= inactive
	}
	return used, ok
}

func cpuLimit(quota, period string) uint32 {
	return millicores(float64(limit(quota)), float64(limit(period)))
}

// limit parses a limit. It returns 0 for the texts that stand for no limit: "max", -1, and numbers near the largest
// int64.
func limit(text string) uint64 {
	if n, ok := number(text); ok && n < 1<<62 {
		return n
	}
	return 0
}

// keyed returns a number from lines of the form "KEY NUMBER".
func keyed(text, key string) (uint64, bool) {
	for line := range strings.Lines(text) {
		if name, value, _ := strings.Cut(line, " "); name == key {
			return number(value)
		}
	}
	return 0, false
}

func number(text string) (uint64, bool) {
	n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 63)
	return n, err == nil
}

// readFile returns the text of a file. It returns "" if dir is empty or the file cannot be read.
func readFile(dir, name string) string {
	if dir == "" {
		return ""
	}
	data, _ := os.ReadFile(path.Join(dir, name))
	return string(data)
}
