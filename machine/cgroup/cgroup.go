// Package cgroup measures and kills the control groups of a machine, in version 1, version 2 or a mix of both. The
// kernel describes their files in Documentation/admin-guide. A figure that cannot be read is 0, because a group can
// vanish at any time.
//
// The package must not know what runs in a group, or how much that may use.
package cgroup

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Mount is where the hierarchies are mounted.
const Mount = "/sys/fs/cgroup"

// Group is the path of a control group from the root of its hierarchies, such as "/system.slice".
type Group string

// IsUnified reports whether the machine has only version 2.
func IsUnified() bool {
	_, err := os.Stat(Mount + "/cgroup.controllers")
	return err == nil
}

// Of returns the group that is charged for the memory of a process, or "".
func Of(pid int) Group {
	var unified Group
	for _, line := range strings.Split(readProcess(strconv.Itoa(pid), "cgroup"), "\n") {
		if _, path, found := strings.Cut(line, ":memory:"); found && !IsUnified() {
			return Group(path)
		}
		if path, found := strings.CutPrefix(line, "0::"); found {
			unified = Group(path)
		}
	}
	return unified
}

// Glob returns the groups whose paths match a pattern of filepath.Match.
func Glob(pattern string) (groups []Group) {
	for _, root := range []string{Mount, Mount + "/memory"} {
		files, _ := filepath.Glob(root + pattern + "/cgroup.procs") // An invalid pattern matches nothing.
		for _, file := range files {
			groups = append(groups, Group(strings.TrimPrefix(filepath.Dir(file), root)))
		}
	}
	return groups
}

// Memory returns the bytes that the kernel cannot simply drop: those in memory without the caches of files, and those in
// swap. Without the memory controller, it adds up the group's own processes.
func (g Group) Memory() (resident, swapped uint64) {
	if stat := g.read("", "memory.stat"); stat != "" {
		used := Number(g.read("", "memory.current"), "")
		cached := Number(stat, "active_file ") + Number(stat, "inactive_file ") + Number(stat, "slab_reclaimable ")
		return used - min(used, cached), Number(g.read("", "memory.swap.current"), "")
	}
	if stat := g.read("memory", "memory.stat"); stat != "" {
		return Number(stat, "total_rss ") + Number(stat, "total_shmem "), Number(stat, "total_swap ")
	}
	for _, pid := range g.processes() {
		status := readProcess(pid, "status")
		resident += Number(status, "RssAnon:") << 10
		swapped += Number(status, "VmSwap:") << 10
	}
	return resident, swapped
}

// MemoryLimit returns the group's own limit in bytes, or 0, and whether the kernel can limit the group at all.
func (g Group) MemoryLimit() (limit uint64, isSupported bool) {
	text := cmp.Or(g.read("", "memory.max"), g.read("memory", "memory.limit_in_bytes"))
	return Number(text, ""), text != ""
}

// LimitMemory sets the group's limit in bytes.
func (g Group) LimitMemory(limit uint64) error {
	if IsUnified() {
		return g.write("", "memory.max", strconv.FormatUint(limit, 10))
	}
	return g.write("memory", "memory.limit_in_bytes", strconv.FormatUint(limit, 10))
}

// OOMKills counts the processes that the kernel has killed for lack of memory, also in groups below that have vanished.
// Version 1 has no such count.
func (g Group) OOMKills() uint64 { return Number(g.read("", "memory.events"), "oom_kill ") }

// Tasks describes the processes and threads of a group.
type Tasks struct {
	Count uint64
	// CanLimit is false without the controller pids. Limit is 0 if there is none.
	CanLimit bool
	Limit    uint64
	// Refused counts the tasks that a limit has kept from starting.
	Refused uint64
}

// Tasks counts the group's processes and threads.
func (g Group) Tasks() Tasks {
	for _, hierarchy := range []string{"", "pids"} {
		if count := g.read(hierarchy, "pids.current"); count != "" {
			return Tasks{
				Count:    Number(count, ""),
				CanLimit: true,
				Limit:    Number(g.read(hierarchy, "pids.max"), ""),
				Refused:  Number(g.read(hierarchy, "pids.events"), "max "),
			}
		}
	}
	threads := cmp.Or(g.read("", "cgroup.threads"), g.read("memory", "tasks"))
	return Tasks{Count: uint64(strings.Count(threads, "\n"))}
}

// LimitTasks sets the largest number of processes and threads.
func (g Group) LimitTasks(limit uint64) error {
	hierarchy := "pids"
	if IsUnified() {
		hierarchy = ""
	}
	return g.write(hierarchy, "pids.max", strconv.FormatUint(limit, 10))
}

// CPUTime returns how long the group has run on all cores together.
func (g Group) CPUTime() time.Duration {
	if usage := g.read("cpuacct", "cpuacct.usage"); usage != "" {
		return time.Duration(Number(usage, ""))
	}
	stat := cmp.Or(g.read("", "cpu.stat"), g.read("unified", "cpu.stat"))
	return time.Duration(Number(stat, "usage_usec ")) * time.Microsecond
}

// Kill sends SIGKILL to the group's processes, and does not wait for them.
func (g Group) Kill() error {
	if g.write("", "cgroup.kill", "1") == nil {
		return nil
	}
	// That file needs version 2 and Linux 5.14. A process that is forked meanwhile ends with its container's first one.
	var failure error
	for _, text := range g.processes() {
		pid := int(Number(text, ""))
		if pid == 0 {
			continue // The process is in another namespace.
		}
		process, err := os.FindProcess(pid)
		if err == nil {
			err = errors.Join(process.Kill(), process.Release())
		}
		if !errors.Is(err, os.ErrProcessDone) {
			failure = cmp.Or(failure, err)
		}
	}
	return failure
}

func (g Group) processes() []string {
	return strings.Fields(cmp.Or(g.read("", "cgroup.procs"), g.read("memory", "cgroup.procs")))
}

// read returns a file of the group. The hierarchy is a directory in Mount, and "" on a machine with only version 2.
func (g Group) read(hierarchy, name string) string {
	text, _ := os.ReadFile(filepath.Join(Mount, hierarchy, string(g), name))
	return string(text)
}

func (g Group) write(hierarchy, name, text string) error {
	file, err := os.OpenFile(filepath.Join(Mount, hierarchy, string(g), name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	return errors.Join(err, file.Close())
}

func readProcess(pid, name string) string {
	text, _ := os.ReadFile(filepath.Join("/proc", pid, name))
	return string(text)
}

// Number returns the number in the first line that begins with a key, in a text of the kernel. It returns 0 if there is
// none, and for both ways to say "no limit": the word "max", and a number near 2^63.
func Number(text, key string) uint64 {
	for line := range strings.Lines(text) {
		rest, found := strings.CutPrefix(line, key)
		if !found {
			continue
		}
		digits, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
		n, err := strconv.ParseUint(digits, 10, 62)
		if err != nil {
			return 0
		}
		return n
	}
	return 0
}
