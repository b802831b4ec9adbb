// Package memlimit tells a process how much memory it may use. Go's collector only works harder
// shortly before a limit that it knows; otherwise the kernel ends the process.
package memlimit

import (
	"io/fs"
	"math"
	"os"
	"path"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"strings"
)

// variable is the limit in the environment, which the Go runtime reads itself.
const variable = "GOMEMLIMIT"

// Set sets the collector's limit to 90% of the memory limit of the process's cgroup, which a container or
// MemoryMax= of systemd sets. It does nothing if GOMEMLIMIT is set.
func Set() {
	if limit := ofCgroup(os.DirFS("/")); limit < math.MaxInt64 && os.Getenv(variable) == "" {
		debug.SetMemoryLimit(limit / 10 * 9)
	}
}

// Free returns how many bytes the process can keep in addition to what it has now, without running
// the collector all the time. It is math.MaxInt64 if there is no limit.
func Free() int64 {
	limit := debug.SetMemoryLimit(-1)
	if limit == math.MaxInt64 {
		return limit
	}
	runtime.GC() // the last time may be long ago
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	return max(limit/5*4-int64(live[0].Value.Uint64()), 0)
}

// ofCgroup returns the lowest limit of the process's cgroup and those above it, math.MaxInt64 if
// there is none.
func ofCgroup(root fs.FS) int64 {
	limit := int64(math.MaxInt64)
	groups, err := fs.ReadFile(root, "proc/self/cgroup")
	if err != nil {
		return limit
	}
	for line := range strings.Lines(string(groups)) {
		parts := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3) // number, controllers, path
		top, files := "sys/fs/cgroup", []string{"memory.max", "memory.high"}
		switch {
		case len(parts) == 3 && parts[1] == "":
		case len(parts) == 3 && parts[1] == "memory":
			top, files = top+"/memory", []string{"memory.limit_in_bytes"} // version 1
		default:
			continue
		}
		// A container sees its own group at the top, and may have the path of the host.
		for dir := path.Join(top, path.Clean("/"+parts[2])); len(dir) >= len(top); dir = path.Dir(dir) {
			for _, file := range files {
				limit = min(limit, read(root, path.Join(dir, file)))
			}
		}
	}
	return limit
}

// read returns the limit in a file, math.MaxInt64 for "max" and without the file.
func read(root fs.FS, file string) int64 {
	text, _ := fs.ReadFile(root, file)
	limit, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil || limit >= 1<<62 { // cgroup version 1 has a huge number for "no limit"
		return math.MaxInt64
	}
	return limit
}
